# The options of all sinks. Except with https, logs are sent to servers without encryption
# or authentication, so use a trusted network or a tunnel.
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
      buffering: NONE          # writes each line immediately, still without blocking the caller
  stderr:
    filter: WARNING            # NONE turns it off
    format: text
  syslog-servers:
    machine:                   # the local syslog daemon
      net: unix
      address: /dev/log
      facility: daemon
    collector:
      net: tcp                 # udp | tcp | unix
      address: 10.150.0.9:514
  http-servers:
    lake:                      # one POST per batch, one JSON object per line
      address: https://logs.example.com/holdfast
      headers:
        X-Cluster: orders
  fluent-servers:
    fluentd:
      net: tcp
      address: 10.150.0.9:5170
