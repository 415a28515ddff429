/**
 * The Kafka Connect version whose REST API this implements. Plugins report it too. Tools use it to detect
 * features.
 */
export const KAFKA_VERSION = '4.3.1';
