sinks:
  file-groups:
    audit:
      dir: /var/log/holdfast
      channels: audit
      format: json
