// The members' session timeout. It equals Kafka's default group.min.session.timeout.ms, so the suite needs no
// special broker config.
export const SESSION_TIMEOUT_MS = 6000;
