// The HTTP listener of a Moldau process. Importing this module does not load Hono.
export { limitConnections } from './connection-limit.ts';
export {
  type Authenticator,
  type HttpApp,
  type HttpEnv,
  HttpError,
  HttpListener,
  type MountOptions,
  type NodeHandler,
} from './http-listener.ts';
