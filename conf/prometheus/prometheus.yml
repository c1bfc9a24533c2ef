# Prometheus for an Alluxd cluster. Copy this folder, enter your hosts, and run:
#   prometheus --config.file=prometheus.yml
# Do not rename the jobs: alerts.yml and the dashboards in ../grafana refer to them.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

# To receive alert notifications, configure an Alertmanager:
# alerting:
#   alertmanagers:
#     - static_configs:
#         - targets: [alertmanager:9093]

scrape_configs:
  - job_name: alluxio-master # alluxio.master.web.port
    metrics_path: /metrics/prometheus/
    static_configs:
      - targets: [master1:19999, master2:19999, master3:19999]

  - job_name: alluxio-worker # alluxio.worker.web.port
    metrics_path: /metrics/prometheus/
    static_configs:
      - targets: [worker1:30000, worker2:30000]

  # Mounts with alluxio.fuse.web.enabled=true. Further mounts on a host use the next ports.
  - job_name: alluxio-fuse # alluxio.fuse.web.port
    metrics_path: /metrics/prometheus/
    static_configs:
      - targets: [client1:49999, client2:49999]
