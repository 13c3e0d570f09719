# Buffered log files, for use with WAL failover: a hung disk does not block logging.
#
#   holdfast start --store=path=/mnt/data1/holdfast --wal-failover=path=/mnt/data2/holdfast \
#     --log-config-file=logs.yaml
#
# Logs are written to logs/holdfast.log, relative to this file.
file-defaults:
  buffered-writes: false
  buffering:
    max-staleness: 1s
    flush-trigger-size: 256KiB
    max-buffer-size: 50MiB
