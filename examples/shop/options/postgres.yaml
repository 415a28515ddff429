connectors:
  outbox:
    connector.class: postgres-source
    connection.url: ${env:DATABASE_URL}
    topic.prefix: example
    table.exclude.list: .*
    outbox.topics: orders
