// The project type-checks without these packages installed. Running the agents verifies their use.

declare module '@confluentinc/schemaregistry';
declare module '@kafkajs/confluent-schema-registry';
