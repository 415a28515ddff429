// The Node.js implementations of the clock, randomness and the network.

export { NodeClock } from './node-clock.ts';
export { destroyOnAbort, NodeConnection } from './node-connection.ts';
export { NodeNetwork } from './node-network.ts';
export { NodeClientRandom, NodeRandom } from './node-random.ts';
export { NodeTlsNetwork, type NodeTlsOptions } from './node-tls-network.ts';
export { guardServerTls } from './tls-socket.ts';
