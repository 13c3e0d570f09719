# Buffered files: with failover of the log, a disk that hangs holds up no line.
#
#   holdfast start --store=path=/mnt/data1/holdfast --wal-failover=path=/mnt/data2/holdfast \
#     --log-config-file=logs.yaml
#
# The files are logs/holdfast.log beside this one.
file-defaults:
  buffered-writes: false
  buffering:
    max-staleness: 1s
    flush-trigger-size: 256KiB
    max-buffer-size: 50MiB
