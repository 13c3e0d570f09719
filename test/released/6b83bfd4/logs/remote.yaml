# Everything that a sink can say. What is sent to servers is neither encrypted nor
# authenticated, but for https: keep them near, or behind a tunnel.
file-defaults:
  dir: /var/log/holdfast
  max-file-size: 10MiB
  max-group-size: 100MiB
  file-permissions: 640
  buffering:
    max-staleness: 1s
    flush-trigger-size: 256KiB
    max-buffer-size: 50MiB

http-defaults:
  timeout: 2s
  buffering:
    max-staleness: 5s
    flush-trigger-size: 1MiB
    max-buffer-size: 50MiB

sinks:
  file-groups:
    default:                   # /var/log/holdfast/holdfast.log
      filter: INFO
    errors:                    # /var/log/holdfast/holdfast-errors.log
      filter: ERROR
      format: json
      buffering: NONE          # each line at once; a call does not wait for it either
  stderr:
    filter: WARNING            # NONE turns it off
    format: text
  syslog-servers:
    machine:                   # this machine's own
      net: unix
      address: /dev/log
      facility: daemon
    collector:
      net: tcp                 # udp | tcp | unix
      address: 10.150.0.9:514
  http-servers:
    lake:                      # a POST per batch, one JSON object a line
      address: https://logs.example.com/holdfast
      headers:
        X-Cluster: orders
  fluent-servers:
    fluentd:
      net: tcp
      address: 10.150.0.9:5170
