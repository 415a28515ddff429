name: starter

# ${env:NAME:-DEFAULT} is a variable with its value for a laptop. Set it for staging and production.

topics:
  clicks:
    partitions: ${env:CLICK_PARTITIONS:-3}
    schema: ./click.schema.json
    configs:
      retention.ms: ${env:CLICK_RETENTION:-} # such as 30d
  dlq.app: {} # the clicks that the service cannot process

queues:
  mails: {}

services:
  app:
    processes: { from: [clicks], to: [mails, dlq.app] }
    works: [mails]

connectors:
  collect: # receives clicks at http://127.0.0.1:9070/collect
    connector.class: http
    topic: clicks
    key.field: visitor
    cors.origins: ${env:SITE_ORIGINS:-} # such as https://shop.example
  archive: # keeps them in an Iceberg table
    connector.class: archive
    topics: clicks
    url: ${env:ARCHIVE_URL:-archive} # such as s3://shop/archive
    commit.interval.ms: ${env:ARCHIVE_INTERVAL:-5s} # 1m in production
