# Preview the manual with `mkdocs serve`. Check its links with `mkdocs build`.
site_name: Alluxd
site_description: A distributed caching file system that replaces Alluxio 2.9
site_dir: build/site
strict: true

theme:
  name: readthedocs

nav:
  - Home: index.md
  - Get started:
      - Installation: install.md
      - Concepts: concepts.md
      - Training workloads: training.md
      - Migrating from Alluxio: migrating.md
  - Run a cluster:
      - File system semantics: semantics.md
      - Configuration: configuration.md
      - Under file systems: ufs.md
      - Operations: operations.md
      - Troubleshooting: troubleshooting.md
  - Reference:
      - Commands: commands.md
      - Properties: reference/properties.md
      - Metrics: reference/metrics.md
      - C API: c-api.md
      - Benchmarks: benchmarks.md
      - Status: status.md
  - Develop:
      - Architecture: dev/architecture.md
      - Testing: dev/testing.md
      - Namespace and metastore: dev/namespace.md
      - Journal and Raft: dev/journal.md
      - UFS, metadata sync and persist: dev/ufs.md
      - Jobs: dev/jobs.md
      - Worker: dev/worker.md
      - Client library: dev/client.md
      - Write path: dev/writes.md
      - FUSE mount: dev/fuse.md
      - RPC: dev/rpc.md
