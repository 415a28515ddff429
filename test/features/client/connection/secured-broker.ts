// Selects the broker for the security suite. To test a broker other than Apache Kafka, override `start`
// before importing the suite.
import { startSecuredKafka, type SecuredKafka } from './secured-kafka.ts';

export const selectedBroker: { start: () => Promise<SecuredKafka> } = { start: startSecuredKafka };
