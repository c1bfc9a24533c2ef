# Severities: `critical` needs action now, `warning` today, and `info` helps to explain slowness.
# `action` says what to do. The durations and thresholds are starting points: tune them for your site.
groups:
  - name: alluxio-masters
    rules:
      - alert: AlluxioNoLeader
        expr: max(Master_RoleId) < 2 or absent(Master_RoleId)
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: No leader; metadata reads and changes are unavailable
          action: Start a majority of the masters, then run "alluxio raft info" to find those that cannot reach each other.

      - alert: AlluxioMasterDown
        expr: up{job="alluxio-master"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Master {{ $labels.instance }} is down
          action: Restart it (alluxio-start.sh master) and check its log for the cause. Until then, losing another master may stop the cluster.

      - alert: AlluxioElections
        expr: changes(Master_JournalTerm[15m]) > 3
        labels: {severity: warning}
        annotations:
          summary: Frequent leader elections ({{ $labels.instance }})
          action: Check for disk or network stalls, and check Master_JournalFlushTimer on the previous leader.

      - alert: AlluxioStandbyBehind
        expr: Master_JournalLagEntries > 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A standby master lags by {{ $value }} journal entries
          action: Find it with "alluxio raft info", and check whether its disk or CPU is slow or overloaded.

      - alert: AlluxioCheckpointOverdue
        expr: Master_JournalCheckpointWarn > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Master {{ $labels.instance }} has taken no checkpoint for days, so its next start will be slow
          action: Check its log for the failure. Usually the journal disk has no space for a second checkpoint.

      - alert: AlluxioJournalDiskFull
        expr: Master_JournalFreePercent < 10
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The journal disk of {{ $labels.instance }} has {{ $value }} % free
          action: Free up space. The master rejects changes when the disk is full.

      - alert: AlluxioMasterSlow
        expr: histogram_quantile(0.99, sum by (le, operation) (rate(Master_RpcTime_seconds_bucket{operation=~"GetStatus|CreateFile|Rename"}[5m]))) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: p99 latency of {{ $labels.operation }} is {{ $value | humanizeDuration }}
          action: Search the leader's log for event=slow_call, which shows what the calls waited for.

  - name: alluxio-workers
    rules:
      - alert: AlluxioWorkerDown
        expr: up{job="alluxio-worker"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Worker {{ $labels.instance }} is down
          action: Restart it (alluxio-start.sh worker). Until then, the data that it cached is read from the UFS.

      - alert: AlluxioWorkersLost
        expr: max(Cluster_LostWorkers) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The masters have lost {{ $value }} workers
          action: List them with "alluxio fsadmin report capacity -lost". Restart them, or check that they can reach the masters.

      - alert: AlluxioStorageLost
        expr: Worker_StorageDirsLost > 0
        labels: {severity: warning}
        annotations:
          summary: A storage directory of {{ $labels.instance }} has failed
          action: Replace the disk or remove the directory from alluxio.worker.tieredstore.*, then restart the worker.

      - alert: AlluxioPagesCorrupted
        expr: increase(Worker_PagesCorrupted[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: Cached data on {{ $labels.instance }} failed its checksum and was fetched again
          action: Check the host for disk errors (dmesg, smartctl) and memory errors.

      - alert: AlluxioDataDamaged
        expr: increase(Worker_PagesLost[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: Unpersisted data on {{ $labels.instance }} is corrupt
          action: The worker's log names the files (event=unpersisted_page_damaged). Rewrite them, and check for disk and memory errors.

      # A full cache is normal: a worker evicts only when it needs space.
      - alert: AlluxioCacheTooSmall
        expr: rate(Worker_CacheHits[5m]) / (rate(Worker_CacheHits[5m]) + rate(Worker_CacheMisses[5m])) < 0.5 and rate(Worker_BlocksEvicted[5m]) > 0
        for: 15m
        labels: {severity: info}
        annotations:
          summary: The cache of {{ $labels.instance }} is evicting, and its hit rate is {{ $value | humanizePercentage }}
          action: None if the data is being read for the first time. Otherwise add capacity or workers, or free unused datasets.

  - name: alluxio-data
    rules:
      - alert: AlluxioStoreFails
        expr: sum by (ufs) (rate(Server_UfsErrors[5m])) > 0.1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Requests to the UFS {{ $labels.ufs }} are failing
          action: See "alluxio fsadmin report ufs" and the logs for the errors. Then check the health, credentials and free space of the UFS.

      - alert: AlluxioStoreSlow
        expr: histogram_quantile(0.99, sum by (le, ufs) (rate(Server_UfsTime_seconds_bucket{operation=~"Status|Open|Read"}[5m]))) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: p99 latency of the UFS {{ $labels.ufs }} is {{ $value | humanizeDuration }}
          action: Compare with the metrics of the UFS itself. If it is healthy, check the network.

      - alert: AlluxioFilesNotPersisted
        expr: (time() - max(Master_FilesToBePersistedSince > 0) / 1000) > 3600
        labels: {severity: warning}
        annotations:
          summary: A file has waited {{ $value | humanizeDuration }} to be persisted and exists only in the cache
          action: The leader's log has the cause (event=persist_failed). Do not stop workers or free files until it is persisted.

      - alert: AlluxioFilesLost
        expr: max(Master_LostFileCount) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The data of {{ $value }} files is lost
          action: Restart the unavailable workers, which may still have it. "alluxio fs ls -R /" shows the files as LOST.

      - alert: AlluxioWorkWaits
        expr: Process_PoolQueueLength > 1000
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} requests are queued on {{ $labels.instance }} (pool {{ $labels.pool }})"
          action: For pool "ufs" a UFS is slow, so see the UFS alerts. For other pools check the disk and the CPU.

      - alert: AlluxioAuditLinesLost
        expr: increase(Master_AuditLogEntriesLost[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: The audit log of {{ $labels.instance }} is dropping entries
          action: Free up space on the log disk, or use a faster one.
