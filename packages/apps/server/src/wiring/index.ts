// Connects running brokers to the services that are built on the client. The server and @moldau/testing share
// this module.
//
// Invariant: it imports no other module of the server, so that the test broker stays small.
export { type BrokerServices, createBrokerServices } from './broker-services.ts';
export { LazyRegistry, openLocalRegistryAccess } from './lazy-registry.ts';
export { createSaslAuthenticator } from './sasl-authenticator.ts';
