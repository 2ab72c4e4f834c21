# Alerts for Prometheus. Most of them also work with ZooKeeper's own servers. They expect that the servers
# are scraped by a job whose name contains "zookeeper" or "grevy". docs/monitoring.md explains them.
groups:
  - name: zookeeper
    rules:
      - alert: ZooKeeperDown
        expr: up{job=~".*(zookeeper|grevy).*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: Start the server, or look at its log. The ensemble stops if it loses its majority.

      - alert: ZooKeeperNoLeader
        expr: count by (job, namespace) (quorum_size) unless count by (job, namespace) (leader_uptime)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has no leader"
          description: No client can write. `grevy status` tells for which servers the others wait.

      - alert: ZooKeeperServerMissing
        expr: synced_followers - synced_non_voting_followers < quorum_size - 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} leads too few followers"
          description: A voter is missing or behind. The loss of another one may stop the ensemble.

      - alert: ZooKeeperElectsOften
        expr: increase(looking_count[1h]) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} loses its leader again and again"
          description: The log names the reason for each election, such as a slow disk or network.

      - alert: ZooKeeperDiskSlow
        expr: fsynctime{quantile="0.5"} > 50
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The log disk of {{ $labels.instance }} takes {{ $value }} ms for each sync"
          description: Every write waits for the disk. Give the log (dataLogDir) a faster disk, or one of its own.

      - alert: ZooKeeperDiskStalls
        expr: disk_stalled_ms > 10000
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} has finished no write for {{ $value }} ms"
          description: Check the disks of dataDir and dataLogDir. Stop no other server meanwhile.

      - alert: ZooKeeperDiskFails
        expr: unrecoverable_error_count > 0 or increase(snapshot_error_count[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot write to its disk"
          description: Free space, or repair the disk. The server then continues by itself.

      - alert: ZooKeeperDataDiffers
        expr: increase(digest_mismatches_count[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "The data of {{ $labels.instance }} is not that of its leader"
          description: See "Digest mismatch" in docs/ensembles.md.

      - alert: ZooKeeperSlow
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(updatelatency_histogram_bucket[5m]))) > 1000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "One write in a hundred takes more than a second at {{ $labels.instance }}"
          description: "`grevy top --slow` shows the slowest requests, and where their time went."

      - alert: ZooKeeperOverloaded
        expr: avg_over_time(outstanding_requests[5m]) > 100
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} requests wait at {{ $labels.instance }}"
          description: "`grevy top --paths` and `--clients` show who makes them."

      - alert: ZooKeeperRefusesClients
        expr: increase(connection_rejected[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses connections"
          description: The log names the limit, such as maxClientCnxns, and the addresses.

      - alert: ZooKeeperLimitNear
        expr: limit_is_near == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A limit of {{ $labels.instance }} comes near: {{ $labels.key }}"
          description: The log and the command `limits` of the admin server say what to do.
