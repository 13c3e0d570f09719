# Scrapes every engine of one or several clusters. `promtool check config` accepts it as it is.
global:
  scrape_interval: 10s
  evaluation_interval: 10s

rule_files: [rules.yml]

scrape_configs:
  - job_name: holdfast # the rules and the dashboard select this job name
    metrics_path: /v1/agent/metrics
    params:
      format: [prometheus]
    # This file supplies the labels cluster, node and voter. README.md shows how to
    # generate it from the output of `holdfast node status`.
    file_sd_configs:
      - files: [targets.json]

# alerting:
#   alertmanagers:
#     - static_configs: [{targets: ["127.0.0.1:9093"]}]
