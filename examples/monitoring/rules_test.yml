# For `promtool test rules`; `make test-long SUITE=monitoring` runs it. Each test checks that an alert
# fires after its pending period, and not otherwise. findings_test.go has the tests of single
# findings. Every test uses the same query, which lists the firing alerts and their nodes,
# so an alert that fires without being expected fails the test.
#
# Series: '0x5' is 0 six times, '0+1x5' counts from 0 to 5, '_' is no sample;
# one value per interval.
rule_files: [rules.yml]
evaluation_interval: 10s

tests:
  - name: a stall of half a minute is a warning for as long as it is news
    interval: 10s
    input_series:
      - {series: 'storage_wal_failover_secondary_duration{job="holdfast",cluster="c",node="a",partition="default",store="s1"}', values: '0x5 10e9 20e9 30e9x60'}
      - {series: 'storage_wal_failover_switch_count{job="holdfast",cluster="c",node="a",partition="default",store="s1"}', values: '0x5 1x2 2x60'}
    promql_expr_test:
      - expr: &firing 'count by (alertname, severity, node) (ALERTS{alertstate="firing"})'
        eval_time: 40s
        exp_samples: []
      - expr: *firing
        eval_time: 1m20s
        exp_samples: [{labels: '{alertname="HoldfastSecondaryInUse",severity="warning",node="a"}', value: 1}]
      - expr: *firing
        eval_time: 8m
        exp_samples: []

  - name: a disk that stalls again and again
    interval: 1m
    input_series: # two switches per minute, and one per minute
      - {series: 'storage_wal_failover_switch_count{job="holdfast",cluster="c",node="a",partition="default",store="s1"}', values: '0+2x30'}
      - {series: 'storage_wal_failover_switch_count{job="holdfast",cluster="c",node="b",partition="default",store="s2"}', values: '0x20 1 2 3 4 4x5'}
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
        exp_samples: [{labels: '{alertname="HoldfastFailoverFlapping",severity="warning",node="a"}', value: 1}]
      - expr: *firing
        eval_time: 28m
        exp_samples: [{labels: '{alertname="HoldfastFailoverFlapping",severity="warning",node="a"}', value: 1}]

  - name: certificates expire, scrapes fail, and one is replaced
    interval: 1m
    input_series: # time starts at 0
      - {series: 'security_certificate_expiration_node{job="holdfast",cluster="c",node="a"}', values: '600x9 _x20 99999x20'}
      - {series: 'security_certificate_expiration_ca{job="holdfast",cluster="c",node="a"}', values: '99999x9 _x20 99999x20'}
      - {series: 'security_certificate_expiration_node{job="holdfast",cluster="c",node="b"}', values: '99999x50'}
      - {series: 'security_certificate_expiration_https{job="holdfast",cluster="c",node="b"}', values: '2100x34'}
    promql_expr_test:
      - expr: *firing
        eval_time: 9m
        exp_samples: []
      - expr: *firing
        eval_time: 25m
        exp_samples: [{labels: '{alertname="HoldfastCertificateExpired",severity="critical",node="a"}', value: 1}]
      - expr: *firing
        eval_time: 45m
        exp_samples: [{labels: '{alertname="HoldfastCertificateExpired",severity="critical",node="b"}', value: 1}]

  - name: requests, queries and checks fail on one node
    interval: 1m
    input_series: # on b, only the clients are at fault
      - {series: 'http_request_seconds_count{job="holdfast",cluster="c",node="a",kind="read"}', values: '0+100x30'}
      - {series: 'http_requests_failed{job="holdfast",cluster="c",node="a",kind="read",code="500"}', values: '0+10x30'}
      - {series: 'http_request_seconds_count{job="holdfast",cluster="c",node="b",kind="read"}', values: '0+100x30'}
      - {series: 'http_requests_failed{job="holdfast",cluster="c",node="b",kind="read",code="501"}', values: '0+50x30'}
      - {series: 'dns_queries{job="holdfast",cluster="c",node="a",result="answered"}', values: '0+90x30'}
      - {series: 'dns_queries{job="holdfast",cluster="c",node="a",result="servfail"}', values: '0+10x30'}
      - {series: 'dns_queries{job="holdfast",cluster="c",node="b",result="nxdomain"}', values: '0+90x30'}
      - {series: 'dns_queries{job="holdfast",cluster="c",node="b",result="servfail"}', values: '0+1x30'}
      - {series: 'checks_critical{job="holdfast",cluster="c",node="a"}', values: '2x30'}
      - {series: 'checks_critical{job="holdfast",cluster="c",node="b"}', values: '1x5 0x25'}
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
        exp_samples: []
      - expr: *firing
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="HoldfastRequestsFailing",severity="warning",node="a"}', value: 1}
          - {labels: '{alertname="HoldfastDNSFailing",severity="warning",node="a"}', value: 1}
          - {labels: '{alertname="HoldfastChecksCritical",severity="warning",node="a"}', value: 1}

  - name: slow disks and slow followers
    interval: 1m
    input_series: # a: 30 ms and 250 ms per call; b: 2 ms and 50 ms; c is idle
      - {series: 'storage_wal_fsync_latency_sum{job="holdfast",cluster="c",node="a",partition="default",store="s1"}', values: '0+18000x30'}
      - {series: 'storage_wal_fsync_latency_count{job="holdfast",cluster="c",node="a",partition="default",store="s1"}', values: '0+600x30'}
      - {series: 'storage_wal_fsync_latency_sum{job="holdfast",cluster="c",node="b",partition="default",store="s2"}', values: '0+1200x30'}
      - {series: 'storage_wal_fsync_latency_count{job="holdfast",cluster="c",node="b",partition="default",store="s2"}', values: '0+600x30'}
      - {series: 'storage_wal_fsync_latency_sum{job="holdfast",cluster="c",node="c",partition="default",store="s3"}', values: '900x30'}
      - {series: 'storage_wal_fsync_latency_count{job="holdfast",cluster="c",node="c",partition="default",store="s3"}', values: '3x30'}
      - {series: 'raft_leader_lastContact_sum{job="holdfast",cluster="c",node="a"}', values: '0+25000x30'}
      - {series: 'raft_leader_lastContact_count{job="holdfast",cluster="c",node="a"}', values: '0+100x30'}
      - {series: 'raft_leader_lastContact_sum{job="holdfast",cluster="c",node="b"}', values: '0+5000x30'}
      - {series: 'raft_leader_lastContact_count{job="holdfast",cluster="c",node="b"}', values: '0+100x30'}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: []
      - expr: *firing
        eval_time: 7m
        exp_samples: [{labels: '{alertname="HoldfastLeaderContactSlow",severity="warning",node="a"}', value: 1}]
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="HoldfastLeaderContactSlow",severity="warning",node="a"}', value: 1}
          - {labels: '{alertname="HoldfastFsyncSlow",severity="warning",node="a"}', value: 1}

  - name: of three voters one goes, and then another
    interval: 10s
    input_series:
      - {series: 'up{job="holdfast",cluster="c",node="a",voter="yes"}', values: '1x120'}
      - {series: 'up{job="holdfast",cluster="c",node="b",voter="yes"}', values: '1x59 0x60'}
      - {series: 'up{job="holdfast",cluster="c",node="c",voter="yes"}', values: '1x5 0x114'}
      # A non-voter does not count toward the quorum.
      - {series: 'up{job="holdfast",cluster="c",node="d",voter="no"}', values: '1x120'}
      - {series: 'health_healthy{job="holdfast",cluster="c",node="a",voter="yes"}', values: '0x120'}
      - {series: 'health_healthy{job="holdfast",cluster="c",node="b",voter="yes"}', values: '0x59'}
      - {series: 'health_healthy{job="holdfast",cluster="c",node="d",voter="no"}', values: '0x120'}
      - {series: 'health_findings{job="holdfast",cluster="c",node="a",kind="unreachable",severity="critical",about="c"}', values: '0x5 1x53 0x60'}
      - {series: 'health_findings{job="holdfast",cluster="c",node="a",kind="no_leader",severity="critical"}', values: '0x63 1x55'}
      # The leader's last contact with the first dead voter grows.
      - {series: 'raft_leader_lastContact_sum{job="holdfast",cluster="c",node="a"}', values: '0+100000x120'}
      - {series: 'raft_leader_lastContact_count{job="holdfast",cluster="c",node="a"}', values: '0+100x120'}
    promql_expr_test:
      - expr: *firing
        eval_time: 1m50s
        exp_samples: []
      - expr: *firing
        eval_time: 2m
        exp_samples: [{labels: '{alertname="HoldfastNodeDown",severity="warning",node="c"}', value: 1}]
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="HoldfastNodeDown",severity="warning",node="c"}', value: 1}
          - {labels: '{alertname="HoldfastQuorumAtRisk",severity="critical"}', value: 1}
      - expr: *firing # a second voter has been down for 20 s
        eval_time: 10m20s
        exp_samples: [{labels: '{alertname="HoldfastNodeDown",severity="warning",node="c"}', value: 1}]
      - expr: *firing # after 40 s, the quorum counts as lost instead of at risk
        eval_time: 10m40s
        exp_samples:
          - {labels: '{alertname="HoldfastNodeDown",severity="warning",node="c"}', value: 1}
          - {labels: '{alertname="HoldfastQuorumLost",severity="critical"}', value: 1}
      - expr: *firing
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="HoldfastNodeDown",severity="warning",node="b"}', value: 1}
          - {labels: '{alertname="HoldfastNodeDown",severity="warning",node="c"}', value: 1}
          - {labels: '{alertname="HoldfastQuorumLost",severity="critical"}', value: 1}
          - {labels: '{alertname="HoldfastNoLeader",severity="critical"}', value: 1}

  - name: a leader every three minutes
    interval: 1m
    input_series:
      - {series: 'kv_elected{job="holdfast",cluster="c",node="a",partition="default"}', values: '1 1 1 2 2 2 3 3 3 4 4 4x20'}
      - {series: 'kv_elected{job="holdfast",cluster="c",node="b",partition="default"}', values: '0 0 0 0 1 1 1 2 2 2 2 2x20'}
      - {series: 'kv_elected{job="holdfast",cluster="c",node="a",partition="p2"}', values: '0x5 1x30'}
    promql_expr_test:
      - expr: 'count by (alertname, partition) (ALERTS{alertstate="firing"})'
        eval_time: 15m
        exp_samples: [{labels: '{alertname="HoldfastElections",partition="default"}', value: 1}]
      - expr: *firing
        eval_time: 30m
        exp_samples: []

  - name: lines of the log that nobody will read
    interval: 1m
    input_series:
      - {series: 'log_messages_dropped{job="holdfast",cluster="c",node="a",sink="default"}', values: '0x5 40x30'}
      - {series: 'log_messages_dropped{job="holdfast",cluster="c",node="b",sink="default"}', values: '7x30'}
    promql_expr_test:
      - expr: *firing
        eval_time: 8m
        exp_samples: [{labels: '{alertname="HoldfastLogLinesDropped",severity="warning",node="a"}', value: 1}]
      - expr: *firing
        eval_time: 20m
        exp_samples: []

  - name: a server is cut off from the others, and Prometheus reaches all
    interval: 1m
    input_series:
      - {series: 'health_available{job="holdfast",cluster="c",node="a"}', values: '0x10'}
      - {series: 'health_findings{job="holdfast",cluster="c",node="a",kind="no_leader",severity="critical"}', values: '1x10'}
      - {series: 'health_available{job="holdfast",cluster="c",node="b"}', values: '1x10'}
      - {series: 'health_findings{job="holdfast",cluster="c",node="b",kind="unreachable",severity="critical",about="a"}', values: '1x10'}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="HoldfastNotReady",severity="critical",node="a"}', value: 1}
          - {labels: '{alertname="HoldfastServerUnreachable",severity="warning"}', value: 1}

  - name: all servers wait to start
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast",cluster="c",node="a"}', values: '1x5'}
      - {series: 'health_available{job="holdfast",cluster="c",node="a"}', values: '0x5'}
      - {series: 'health_findings{job="holdfast",cluster="c",node="a",kind="joining",severity="warning",variant="unready"}', values: '1x5'}
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="HoldfastNoLeader",severity="critical"}', value: 1}
          - {labels: '{alertname="HoldfastNotReady",severity="critical",node="a"}', value: 1}

  - name: a client node's link fails, and then the only server goes down
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast",cluster="c",node="a"}', values: '1x3 0x5'}
      - {series: 'health_available{job="holdfast",cluster="c",node="a"}', values: '1x3 stale'}
      - {series: 'up{job="holdfast",cluster="c",node="x",role="client",voter="no"}', values: '1x9'}
      - {series: 'health_findings{job="holdfast",cluster="c",node="x",role="client",voter="no",kind="link_failed",severity="critical"}', values: '1x9'}
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples: [{labels: '{alertname="HoldfastLinkFailing",severity="warning",node="x"}', value: 1}]
      - expr: *firing
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="HoldfastNodeDown",severity="warning",node="a"}', value: 1}
          - {labels: '{alertname="HoldfastQuorumLost",severity="critical"}', value: 1}
          - {labels: '{alertname="HoldfastNoLeader",severity="critical"}', value: 1}

  - name: one node exports no findings
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast",cluster="c",node="a"}', values: '1x15'}
      - {series: 'up{job="holdfast",cluster="c",node="b"}', values: '1x15'}
      - {series: 'health_healthy{job="holdfast",cluster="c",node="b"}', values: '1x15'}
    promql_expr_test:
      - expr: *firing
        eval_time: 9m
        exp_samples: []
      - expr: *firing
        eval_time: 11m
        exp_samples: [{labels: '{alertname="HoldfastFindingsMissing",severity="warning",node="a"}', value: 1}]
