// The HTTP listener of a Moldau process. Importing this module does not load Hono.
export { AuthenticationLimiter } from './authentication-limiter.ts';
export { type Credentials, parseAuthorization } from './authorization.ts';
export { BodyBudget } from './body-budget.ts';
export { limitConnections } from './connection-limit.ts';
export { HttpError } from './http-error.ts';
export {
  type Authenticator,
  type HttpApp,
  type HttpEnv,
  HttpListener,
  isLoopback,
  type MountOptions,
  type NodeHandler,
} from './http-listener.ts';
export { limitPipelining } from './pipelining-limit.ts';
export { parseAddress, TrustedProxies } from './trusted-proxies.ts';
