version: 2
updates:
  - package-ecosystem: gomod
    directory: /
    schedule:
      interval: weekly
    groups:
      libraries:
        update-types: [minor, patch]
        # Consensus and storage get a pull request each; run make test-long SUITE=fault on it.
        exclude-patterns: ["github.com/hashicorp/raft*", go.etcd.io/bbolt]
    ignore:
      # This version does not build with our version of raft.
      - dependency-name: github.com/hashicorp/raft-wal
        versions: ["0.4.2"]
      # Our version of raft imports go-metrics/compat, which these versions drop. Upgrade them together with raft.
      - dependency-name: github.com/hashicorp/go-metrics
        versions: [">=0.7.0"]
      - dependency-name: github.com/hashicorp/memberlist
        versions: [">=0.7.0"]
      - dependency-name: github.com/hashicorp/serf
        versions: [">=0.11.0"]

  - package-ecosystem: gomod
    directories: [/tools, /tools/*, /test/bench, /test/clients, /test/clients/vault, /engine/internal/backup/destination/buckets]
    schedule:
      interval: monthly
    groups:
      tools:
        patterns: ["*"]

  - package-ecosystem: github-actions
    directories: [/, /.github/actions/setup]
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ["*"]
