global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: moldau
    static_configs:
      - targets: [broker-1:9080, broker-2:9080, broker-3:9080]
