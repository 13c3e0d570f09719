# Alerts for holdfast clusters. Severities: critical wakes somebody, warning is
# read by day. RUNBOOK.md has a section for each. rules_test.yml shows each one
# fire and keep silent; `make monitoring` runs it.
#
# Samples are in milliseconds and have a sum and a count, no quantiles: what is
# compared here are means over five minutes.
groups:
  - name: holdfast-failover
    rules:
      - alert: HoldfastLogOnSecondary
        expr: storage_wal_failover_active{job="holdfast"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the log of store {{ $labels.store }} has been on its secondary for over a minute"
          description: >-
            The primary disk of store {{ $labels.store }} (partition {{ $labels.partition }}) hangs or is slow; writes go on from the side disk.
            Look at the disk now: past storage.max_sync_duration the engine ends itself. If it does not recover, replace the disk.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastlogonsecondary

      - alert: HoldfastPrimaryHung
        expr: storage_wal_failover_primary_hung{job="holdfast"} / 1e9 > 5
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the disk of store {{ $labels.store }} has not answered for {{ $value | humanizeDuration }}"
          description: >-
            One call on the primary has been going on for {{ $value | humanizeDuration }}. At storage.max_sync_duration the engine ends itself.
            Make sure that the other voters are well before that, and look at the disk and its kernel messages.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastprimaryhung

      - alert: HoldfastSecondaryInUse
        expr: increase(storage_wal_failover_secondary_duration{job="holdfast"}[5m]) / 1e9 > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: {{ $value | humanizeDuration }} of the last five minutes on the secondary of store {{ $labels.store }}"
          description: >-
            The primary disk of store {{ $labels.store }} (partition {{ $labels.partition }}) stalled and the log failed over. No write was lost.
            How fast this grows is the health of the disk: once is a hiccup, every few minutes is a disk to replace.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastsecondaryinuse

      - alert: HoldfastFailoverFlapping
        expr: increase(storage_wal_failover_switch_count{job="holdfast"}[15m]) > 6
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the log of store {{ $labels.store }} switched {{ $value | humanize }} times in 15 minutes"
          description: >-
            A stall is two switches, there and back; this disk stalls again and again. Writes go on, and each stall costs some of them a few tens of
            milliseconds. Compare with the disk's IOPS limit and its neighbours; replace it, or raise storage.wal_failover.unhealthy_op_threshold
            if the disk is merely slow.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastfailoverflapping

      # The series of a side are there only while a mode other than disabled is configured.
      - alert: HoldfastSideUnhealthy
        expr: storage_wal_failover_side_healthy{job="holdfast"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the side disk of store {{ $labels.store }} is unhealthy"
          description: >-
            Nothing is broken yet, but a stall of the primary disk would now hang the writes of partition {{ $labels.partition }} until another node
            takes over. Look at the side's error in /_status/stores, and at its disk: full, read-only, hanging or gone.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastsideunhealthy

      - alert: HoldfastSideNotArmed
        expr: storage_wal_failover_side_armed{job="holdfast"} == 0 unless storage_wal_failover_side_healthy{job="holdfast"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the side of store {{ $labels.store }} is not armed"
          description: >-
            Failover is configured and the side disk is well, and still nothing would fail over. /_status/stores says why in "off"; a threshold above
            storage.max_sync_duration turns failover off (`holdfast settings get`).
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastsidenotarmed

      - alert: HoldfastJournalFilling
        expr: storage_wal_failover_journal_bytes{job="holdfast"} / (storage_wal_failover_journal_budget_bytes{job="holdfast"} > 0) > 0.8
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the journal of store {{ $labels.store }} is {{ $value | humanizePercentage }} full"
          description: >-
            The side holds what the primary has not taken. At 100 % the side counts as stalled too, and the node's writes stop until one of the disks
            answers. Slow the writers down, and bring the primary back; another node takes the lead if it must.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastjournalfilling

      - alert: HoldfastFsyncSlow
        expr: >-
          rate(storage_wal_fsync_latency_sum{job="holdfast"}[5m]) / rate(storage_wal_fsync_latency_count{job="holdfast"}[5m]) > 20
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: an fsync of store {{ $labels.store }} takes {{ $value | humanize }} ms in the mean"
          description: >-
            Every write waits for it on a majority. Compare with `holdfast status` on the other nodes: one slow node is a disk, all of them are load or
            the disks' class. Look for other users of the disk, and for its IOPS limit.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastfsyncslow

  - name: holdfast-cluster
    rules:
      - alert: HoldfastNodeDown
        expr: up{job="holdfast"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }} does not answer"
          description: >-
            The engine at {{ $labels.instance }} has not answered for a minute. `holdfast node status` says why: refused is an engine that is not running,
            no answer is its machine, the network, or a process held by a hanging disk.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastnodedown

      # One voter less and nothing could be written: of three, the second must not fail.
      - alert: HoldfastQuorumAtRisk
        expr: >-
          sum by (cluster) (up{job="holdfast",voter!="no"}) == floor(count by (cluster) (up{job="holdfast",voter!="no"}) / 2) + 1
          and sum by (cluster) (up{job="holdfast",voter!="no"}) < count by (cluster) (up{job="holdfast",voter!="no"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $value }} voters are left, just enough for a quorum"
          description: >-
            The loss of one more voter stops all writes. Bring the missing ones back (`holdfast node status`), and leave the others alone:
            no restart, no apply until then.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastquorumatrisk

      - alert: HoldfastQuorumLost
        expr: >-
          sum by (cluster) (up{job="holdfast",voter!="no"}) <= floor(count by (cluster) (up{job="holdfast",voter!="no"}) / 2)
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: no quorum, {{ $value }} voters answer"
          description: >-
            Nothing can be written; only ?stale reads are answered. Bring voters back with their disks as they are. Remove or rebuild a server only when
            it is certain that its disk is lost.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastquorumlost

      # A follower counts the heartbeats of its leader; the counters may not be there yet.
      - alert: HoldfastNoLeader
        expr: >-
          count by (cluster) (up{job="holdfast"}) > 1
          unless on (cluster) sum by (cluster) (rate(raft_rpc_processHeartbeat_count{job="holdfast"}[1m])) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: no node hears a leader"
          description: >-
            No follower has had a heartbeat for a minute or more, so no partition has a leader and writes fail. `holdfast status` shows terms and states:
            a term that climbs is voters that cannot reach each other, one that stands still is too few of them.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastnoleader

      - alert: HoldfastElections
        expr: sum by (cluster, partition) (increase(kv_elected{job="holdfast"}[15m])) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: partition {{ $labels.partition }} changed its leader {{ $value | humanize }} times in 15 minutes"
          description: >-
            Each change is a pause of a second or so for writers. Look for a machine without CPU time, a lossy network, or a leader whose disks both hang
            (it hands over).
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastelections

      - alert: HoldfastLeaderContactSlow
        expr: >-
          rate(raft_leader_lastContact_sum{job="holdfast"}[5m]) / rate(raft_leader_lastContact_count{job="holdfast"}[5m]) > 200
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the leader last heard its followers {{ $value | humanize }} ms ago in the mean"
          description: >-
            At 500 ms it gives up the lead. The network between the nodes is slow, or the leader or its followers lack CPU time.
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
            The log bounds itself, so this is the data, of which a disk holds up to three snapshots, or files of somebody else. Enlarge the disk, on all
            nodes alike, before the engine refuses new data.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastdiskfilling

      - alert: HoldfastDiskFull
        expr: storage_disk_full{job="holdfast"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the disk of store {{ $labels.store }} has no room for new data"
          description: >-
            While this node leads partition {{ $labels.partition }}, writes of keys are refused; reads and deletes go on. Delete keys or files that are
            not the store's, or enlarge the disk: the engine goes on by itself.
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

      - alert: HoldfastClientsTurnedAway
        expr: increase(http_connections_refused{job="holdfast"}[5m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: {{ $value | humanize }} clients were turned away in five minutes"
          description: >-
            Clients have as many busy connections as the node allows. The engine's log has the figures. Raise LimitNOFILE or limits.http_max_conns, or find the
            client that opens a connection per request.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastclientsturnedaway

      - alert: HoldfastCertificateEnding
        expr: security_certificate_ending{job="holdfast"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the certificate {{ $labels.certificate }}.crt expires within a month, or has expired"
          description: >-
            From its end on neither servers nor clients can connect to the node. The node's log and `holdfast status` name the day, and what to do. An agent
            makes its node's certificate anew long before: if this fires there, `holdfast tls status` says what keeps it from doing so.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastcertificateending

  - name: holdfast-backups # of clusters that are backed up by themselves
    rules:
      - alert: HoldfastBackupOld
        expr: >-
          time() - max by (cluster) (backup_last_time{job="holdfast"}) > 2 * max by (cluster) (backup_interval{job="holdfast"} > 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: the newest backup is {{ $value | humanizeDuration }} old"
          description: >-
            Two backups or more are missing, or there never was one. `holdfast status` says why the leader's last attempt failed, in the words of the
            destination.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastbackupold

      - alert: HoldfastBackupFailing
        expr: backup_failing{job="holdfast"} == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: this node cannot back the cluster up"
          description: >-
            While it leads there are no backups. The destination refuses it, is full, or does not answer: `holdfast status` says which.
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

      # Corruption does not heal: these fire until the engine is restarted, not for a while only.
      - alert: HoldfastLogCorrupt
        expr: raft_logstore_verifier_read_checksum_failures{job="holdfast"} > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the raft log on disk differs from what was written ({{ $value }} ranges)"
          description: >-
            The log was written right and reads back wrong: this node's disk or memory corrupts data. Its log names the range ("verification checksum
            FAILED"). Stop this node, leave the others running, and let it come back with an empty store on another disk.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastlogcorrupt

      - alert: HoldfastLogDiverged
        expr: raft_logstore_verifier_write_checksum_failures{job="holdfast"} > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: {{ $value }} ranges of the raft log differ from the leader's"
          description: >-
            What this node was about to write is not what the leader wrote: data was damaged in memory or on the network. One node with it is that node;
            several at once mean the leader. Compare the nodes' logs ("verification checksum FAILED") before you stop any of them.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastlogdiverged

      - alert: HoldfastLogLinesDropped
        expr: increase(log_messages_dropped{job="holdfast"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the log sink {{ $labels.sink }} dropped {{ $value | humanize }} lines in ten minutes"
          description: >-
            The sink did not take lines as fast as they came, and the engine does not wait for it. Its disk hangs or its server is away; the first line
            after the gap says how many are missing. Raise max-buffer-size in logs.yaml if it happens in bursts.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastloglinesdropped
