// Runs the TLS and SASL suite against Moldau, with the same configs as Kafka.
import './choose-moldau.ts';
import './security-suite.ts';
