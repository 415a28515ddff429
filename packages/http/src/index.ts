// The HTTP listener of a Moldau process. Importing this module does not load Hono.
export { type HttpApp, type HttpEnv, HttpListener, type MountOptions } from './http-listener.ts';
