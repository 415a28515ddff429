apiVersion: 1
providers:
  - name: Moldau
    type: file
    options:
      path: /etc/grafana/dashboards
