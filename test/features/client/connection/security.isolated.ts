// Runs the TLS and SASL suite against Apache Kafka.
import './security-suite.ts';
