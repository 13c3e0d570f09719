# Alerts for holdfast clusters. Severities: critical pages an operator, warning can
# wait for working hours. RUNBOOK.md has a section for each alert. rules_test.yml
# tests when each one fires; `make monitoring` runs it.
#
# Samples are in milliseconds and have a sum and a count, but no quantiles, so these
# rules compare means over five minutes.
groups:
  - name: holdfast-failover
    rules:
      - alert: HoldfastLogOnSecondary
        expr: >-
          storage_wal_failover_active{job="holdfast"} == 1
          unless ignoring (state) storage_condition{job="holdfast",state="slow"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the log of store {{ $labels.store }} has been on its side disk for over a minute"
          description: >-
            The data disk of store {{ $labels.store }} (partition {{ $labels.partition }}) does not keep up; writes continue on the side disk. Check
            the disk now: the engine exits once the other servers have a healthy quorum, and otherwise writes until the side disk is full. If the
            disk does not recover, replace it.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastlogonsecondary

      - alert: HoldfastPrimaryHung
        expr: storage_wal_failover_primary_hung{job="holdfast"} / 1e9 > 5
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the disk of store {{ $labels.store }} has not responded for {{ $value | humanizeDuration }}"
          description: >-
            An operation on the data disk has been running for {{ $value | humanizeDuration }}. At storage.max_sync_duration the engine exits, unless
            it has a side disk and the quorum needs it. Make sure that the other voters are healthy, and check the disk and its kernel messages.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastprimaryhung

      - alert: HoldfastServerLostWithDisk
        expr: max by (cluster) (peer_departures{job="holdfast"}) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: a server stopped responding while its disk was faulty"
          description: >-
            An engine exits if its disk accepts no write for storage.max_sync_duration, and its own alerts then resolve. `holdfast status` names the
            server and the disk.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastserverlostwithdisk

      - alert: HoldfastSecondaryInUse
        expr: increase(storage_wal_failover_secondary_duration{job="holdfast"}[5m]) / 1e9 > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: {{ $value | humanizeDuration }} of the last five minutes on the side disk of store {{ $labels.store }}"
          description: >-
            The data disk of store {{ $labels.store }} (partition {{ $labels.partition }}) stalled and the log failed over. No write was lost. A
            single stall is harmless; replace a disk that stalls every few minutes.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastsecondaryinuse

      - alert: HoldfastFailoverFlapping
        expr: increase(storage_wal_failover_switch_count{job="holdfast"}[15m]) > 6
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the log of store {{ $labels.store }} switched {{ $value | humanize }} times in 15 minutes"
          description: >-
            This disk stalls repeatedly; each stall counts as two switches. Writes continue, and each stall delays some of them by tens of
            milliseconds. Check the disk's IOPS limit and its other users. Replace it, or raise storage.wal_failover.unhealthy_op_threshold if it is
            only slow.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastfailoverflapping

      # The side disk series exist only while failover is enabled.
      - alert: HoldfastSideUnhealthy
        expr: storage_wal_failover_side_healthy{job="holdfast"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the side disk of store {{ $labels.store }} is unhealthy"
          description: >-
            Writes are not affected yet, but a stall of the data disk would now block writes to partition {{ $labels.partition }} until another node
            becomes the leader. Check the side disk's error in /_status/stores, and whether the disk is full, read-only, stalled or missing.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastsideunhealthy

      - alert: HoldfastSideNotArmed
        expr: storage_wal_failover_side_armed{job="holdfast"} == 0 unless storage_wal_failover_side_healthy{job="holdfast"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the side disk of store {{ $labels.store }} is not armed"
          description: >-
            Failover is configured and the side disk is healthy, but the log would not fail over. The field "off" in /_status/stores has the reason. A
            threshold above storage.max_sync_duration disables failover (`holdfast settings get`).
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastsidenotarmed

      - alert: HoldfastJournalFilling
        expr: storage_wal_failover_journal_bytes{job="holdfast"} / (storage_wal_failover_journal_budget_bytes{job="holdfast"} > 0) > 0.8
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the journal of store {{ $labels.store }} is {{ $value | humanizePercentage }} full"
          description: >-
            The journal on the side disk holds the writes that the data disk has not accepted. At 100 % the side disk counts as stalled too, and the
            node's writes block until one of the disks responds. Reduce the write load and restore the data disk; another node becomes the leader if
            necessary.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastjournalfilling

      - alert: HoldfastSideDiskFull
        expr: storage_wal_failover_side_full{job="holdfast"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the side disk of store {{ $labels.store }} has too little free space"
          description: >-
            Writes are not affected yet, but the side disk could bridge only a brief stall of the data disk. Delete other files from it, or
            enlarge it.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastsidediskfull

      - alert: HoldfastDataDiskRunningOut
        expr: 0 <= storage_disk_seconds_left{job="holdfast"} < 900
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the data disk of store {{ $labels.store }} is full in {{ $value | humanizeDuration }}"
          description: >-
            The data grows while the data disk stalls. Once its next snapshot would not fit on that disk, new data is refused. Delete keys, or
            stop the clients that add most.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastdatadiskrunningout

      - alert: HoldfastSideDiskRunningOut
        expr: 0 <= storage_wal_failover_journal_seconds_left{job="holdfast"} < 900
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the side disk of store {{ $labels.store }} is full in {{ $value | humanizeDuration }}"
          description: >-
            The data disk accepts no writes, and the journal on the side disk grows. When it is full, this server's writes wait for the data disk.
            Reduce the write load to gain time, and restore the data disk.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastsidediskrunningout

      - alert: HoldfastProgramNotLocked
        expr: process_unlocked_bytes{job="holdfast"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the engine is not locked in memory"
          description: >-
            If the boot disk stalls, this node can stop although its side disk is healthy. Raise the engine's limit of locked memory (LimitMEMLOCK, or
            ulimit -l), and restart it.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastprogramnotlocked

      - alert: HoldfastFsyncSlow
        expr: >-
          rate(storage_wal_fsync_latency_sum{job="holdfast"}[5m]) / rate(storage_wal_fsync_latency_count{job="holdfast"}[5m]) > 20
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: an fsync of store {{ $labels.store }} takes {{ $value | humanize }} ms on average"
          description: >-
            Every write waits for an fsync on a majority of the voters. Compare with `holdfast status` on the other nodes: one slow node indicates a
            disk problem, and several indicate high load or too slow a disk type. Check the disk's other users and its IOPS limit.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastfsyncslow

  - name: holdfast-cluster
    rules:
      - alert: HoldfastNodeDown
        expr: up{job="holdfast"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }} does not respond"
          description: >-
            The engine at {{ $labels.instance }} has not responded for a minute. Run `holdfast node status`: a refused connection means that the
            engine is not running, and no response points to the machine, the network, or a process blocked by a stalled disk.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastnodedown

      # One more voter failure would stop all writes.
      - alert: HoldfastQuorumAtRisk
        expr: >-
          sum by (cluster) (up{job="holdfast",voter!="no"}) == floor(count by (cluster) (up{job="holdfast",voter!="no"}) / 2) + 1
          and sum by (cluster) (up{job="holdfast",voter!="no"}) < count by (cluster) (up{job="holdfast",voter!="no"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $value }} voters are left, just enough for a quorum"
          description: >-
            The loss of one more voter stops all writes. Bring the missing voters back (`holdfast node status`). Until then, do not restart the others
            or run an apply.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastquorumatrisk

      - alert: HoldfastQuorumLost
        expr: >-
          sum by (cluster) (up{job="holdfast",voter!="no"}) <= floor(count by (cluster) (up{job="holdfast",voter!="no"}) / 2)
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: no quorum, {{ $value }} voters respond"
          description: >-
            Writes fail, and only ?stale reads succeed. Restart the missing voters with their disks unchanged. Remove or rebuild a server only if its
            disk is certainly lost.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastquorumlost

      # A follower counts the heartbeats of its leader; the counters may not exist yet.
      - alert: HoldfastNoLeader
        expr: >-
          count by (cluster) (up{job="holdfast"}) > 1
          unless on (cluster) sum by (cluster) (rate(raft_rpc_processHeartbeat_count{job="holdfast"}[1m])) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: no node has contact with a leader"
          description: >-
            No follower has received a heartbeat for at least a minute, so no partition has a leader and writes fail. `holdfast status` shows terms
            and states: a rising term means that voters cannot reach each other, and a constant one that too few are running.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastnoleader

      - alert: HoldfastNotReady
        expr: server_ready{job="holdfast"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the server cannot serve partition {{ $labels.partition }}"
          description: >-
            The engine runs, but requests through it fail: it has no leader, cannot forward to it, lags behind it, or leads without committing.
            `holdfast status` names the cause.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastnotready

      - alert: HoldfastLinkFailing
        expr: peer_failed_links{job="holdfast"} > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: {{ $value }} links to other servers fail"
          description: >-
            A connection between two servers fails in one direction, in both, or for large packets. Requests may still succeed through a third server.
            `holdfast status` names the link; check its firewall rules and its MTU.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastlinkfailing

      - alert: HoldfastElections
        expr: sum by (cluster, partition) (increase(kv_elected{job="holdfast"}[15m])) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: partition {{ $labels.partition }} changed its leader {{ $value | humanize }} times in 15 minutes"
          description: >-
            Each election pauses writes for about a second. Check for a machine that lacks CPU time, packet loss, or a leader that transfers
            leadership because both its disks stall.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastelections

      - alert: HoldfastLeaderContactSlow
        expr: >-
          rate(raft_leader_lastContact_sum{job="holdfast"}[5m]) / rate(raft_leader_lastContact_count{job="holdfast"}[5m]) > 200
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the leader's last contact with its followers was {{ $value | humanize }} ms ago on average"
          description: >-
            At 500 ms the leader steps down. The network between the nodes is slow, or the leader or its followers lack CPU time.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastleadercontactslow

  - name: holdfast-limits
    rules:
      - alert: HoldfastDiskFilling
        expr: storage_disk_free{job="holdfast"} / (storage_disk_size{job="holdfast"} > 0) < 0.25 unless storage_disk_full{job="holdfast"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the disk of store {{ $labels.store }} has {{ $value | humanizePercentage }} free"
          description: >-
            The log is truncated automatically, so the space is used by snapshots (up to three per disk) or by other files. Enlarge the disk on all
            nodes before the engine refuses new data.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastdiskfilling

      - alert: HoldfastDiskFull
        expr: storage_disk_full{job="holdfast"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the disk of store {{ $labels.store }} has no free space for new data"
          description: >-
            Leadership of partition {{ $labels.partition }} moves to a server with free space. Without one, new data is refused; reads and deletes
            succeed. Delete unrelated files or keys, or enlarge the disk.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastdiskfull

      - alert: HoldfastDataQuotaFilling
        expr: storage_data_size{job="holdfast"} / (storage_data_quota{job="holdfast"} > 0) >= 0.8 < 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the data uses {{ $value | humanizePercentage }} of its quota"
          description: >-
            At the quota, writes that add data are refused. Delete data, give the servers more memory, or raise limits.data_quota.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastdataquotafilling

      - alert: HoldfastDataQuotaExceeded
        expr: storage_data_size{job="holdfast"} / (storage_data_quota{job="holdfast"} > 0) >= 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the data quota is exceeded"
          description: >-
            While this server leads, writes that add data fail with status 507. Reads, deletes and renewals succeed. Delete data, give the servers
            more memory, or raise limits.data_quota.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastdataquotaexceeded

      - alert: HoldfastPrefixQuotaFilling
        expr: max by (cluster) (storage_data_prefix_quota_usage{job="holdfast"}) >= 0.8
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: a key prefix uses {{ $value | humanizePercentage }} of its quota"
          description: >-
            Writes that would take the prefix beyond its quota fail with status 507. Other prefixes are not affected. Find the prefix with
            holdfast status, and delete keys under it or raise its quota.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastprefixquotafilling

      - alert: HoldfastClientsTurnedAway
        expr: increase(http_connections_refused{job="holdfast"}[5m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: {{ $value | humanize }} clients were rejected in five minutes"
          description: >-
            The node has reached its limit of active client connections. The engine's log has the figures. Raise LimitNOFILE or limits.http_max_conns,
            or find the client that opens a connection per request.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastclientsturnedaway

      - alert: HoldfastCertificateEnding
        expr: security_certificate_ending{job="holdfast"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the certificate {{ $labels.certificate }}.crt expires within a month, or has expired"
          description: >-
            Once it expires, neither servers nor clients can connect to the node. The node's log and `holdfast status` show the expiry date and the
            remedy. A host agent renews its node's certificate well in advance: if this fires on such a node, `holdfast tls status` shows why renewal
            fails.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastcertificateending

  - name: holdfast-backups # for clusters with scheduled backups
    rules:
      - alert: HoldfastBackupOld
        expr: >-
          time() - max by (cluster) (backup_last_time{job="holdfast"}) > 2 * max by (cluster) (backup_interval{job="holdfast"} > 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: the newest backup is {{ $value | humanizeDuration }} old"
          description: >-
            At least two backups were missed, or none was ever taken. `holdfast status` shows the destination's error from the leader's last attempt.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastbackupold

      - alert: HoldfastBackupFailing
        expr: backup_failing{job="holdfast"} == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: this node cannot back up the cluster"
          description: >-
            No backups are taken while this node is the leader. `holdfast status` shows whether the destination denies access, is full, or does not
            respond.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastbackupfailing

  - name: holdfast-integrity
    rules:
      # Every server reports a mismatch, so this fires even if the affected server cannot be scraped.
      - alert: HoldfastReplicasDiffer
        expr: max by (cluster, partition) (consistency_mismatched_servers{job="holdfast"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: the servers have different data in partition {{ $labels.partition }}"
          description: >-
            A server that differs from the majority has stopped serving and no longer counts toward the quorum. If no majority agrees, all servers
            keep serving. Run holdfast status to see the server, the tables and the remedy.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastreplicasdiffer

      - alert: HoldfastFileCorrupt
        expr: storage_corrupt_files{job="holdfast"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: {{ $value }} corrupt files of partition {{ $labels.partition }} are not repaired"
          description: >-
            The server has not repaired itself within five minutes. `holdfast status` names the files, and what the repair waits for. Do not restart
            or stop the other servers.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastfilecorrupt

      # The second term covers corruption found at startup, before the first scrape of that process.
      - alert: HoldfastCorruptionFound
        expr: >-
          increase(storage_corruptions{job="holdfast"}[1h]) > 0
          or (storage_corruptions{job="holdfast"} > 0 unless storage_corruptions{job="holdfast"} offset 1h)
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: a file of partition {{ $labels.partition }} was found corrupt"
          description: >-
            A checksum did not match, so this node's disk, controller or memory has damaged data. The server repairs itself and keeps the damaged
            file. Check the kernel's messages, and replace the disk if this happens again.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastcorruptionfound

      # These two fire until the engine is restarted, except that a repair ends the first.
      - alert: HoldfastLogCorrupt
        expr: |
          raft_logstore_verifier_read_checksum_failures{job="holdfast"} > 0
          unless raft_logstore_verifier_read_checksum_failures{job="holdfast"} == raft_logstore_verifier_repaired_failures{job="holdfast"}
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the raft log on disk differs from what was written ({{ $value }} ranges)"
          description: >-
            The log was written correctly but reads back differently: this node's disk or memory corrupts data. The engine's log has the range
            ("verification checksum FAILED"). The alert ends if the server repairs the file. Otherwise stop this node, keep the others running, and
            rejoin it with an empty store on another disk.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastlogcorrupt

      - alert: HoldfastLogDiverged
        expr: raft_logstore_verifier_write_checksum_failures{job="holdfast"} > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: {{ $value }} ranges of the raft log differ from the leader's"
          description: >-
            The entries that this node received differ from those that the leader wrote: data was corrupted in memory or on the network. If one node
            reports this, suspect that node; if several do, suspect the leader. Compare the nodes' logs ("verification checksum FAILED") before you
            stop any of them.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastlogdiverged

      - alert: HoldfastLogLinesDropped
        expr: increase(log_messages_dropped{job="holdfast"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the log sink {{ $labels.sink }} dropped {{ $value | humanize }} lines in ten minutes"
          description: >-
            The sink did not accept lines fast enough, and the engine does not wait for it. Its disk is stalled or its server is unreachable; the
            first line after the gap reports how many are missing. If this happens in bursts, raise max-buffer-size in logs.yaml.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastloglinesdropped
