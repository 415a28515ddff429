name: starter

topics:
  clicks: { partitions: 3 }

queues:
  mails: {}

services:
  app:
    processes: { from: [clicks], to: [mails] }
    works: [mails]

connectors:
  collect: # receives clicks at http://127.0.0.1:8081/collect
    connector.class: http
    topic: clicks
    port: 8081
    key.field: visitor
  archive:
    connector.class: files
    topics: clicks
    directory: archive
    rotate.interval.ms: 5000 # raise this in production, for fewer and larger files
