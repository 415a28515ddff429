// The HTTP listeners on loopback through which the console and the Connect worker reach the services of their
// `moldau serve`. Each one is bound when its child process first starts.
import { hash, randomBytes } from 'node:crypto';
import { type Authenticator, HttpListener } from '@moldau/http';
import { BUILT_IN_CONNECT } from '@moldau/protocol';

type CommonOptions = Omit<Parameters<typeof HttpListener.listen>[0], 'address'>;
type MountApps = (listener: HttpListener) => void;

export class LoopbackListeners {
  readonly #options: CommonOptions;
  readonly #listeners: HttpListener[] = [];

  constructor(options: CommonOptions) {
    this.#options = { ...options, secureContext: undefined, requiresClientCertificate: false };
  }

  /** Returns a function that binds a listener once, and resolves to its URL. */
  forUsers(authenticator: Authenticator | undefined, mount: MountApps): () => Promise<string> {
    const address = { host: '127.0.0.1', port: 0 };
    let url: Promise<string> | undefined;
    return () =>
      (url ??= HttpListener.listen({ ...this.#options, address, authenticator }).then(
        (listener) => {
          this.#listeners.push(listener);
          mount(listener);
          return listener.url;
        },
        (error: unknown) => {
          url = undefined;
          throw error;
        },
      ));
  }

  /** Like `forUsers`, but the listener accepts only a token, which gives the principal of the worker. */
  forWorker(mount: MountApps) {
    const token = randomBytes(32).toString('hex');
    // Comparing hashes reveals nothing about the token through timing.
    const authenticate: Authenticator['authenticate'] = async (given) =>
      given.scheme !== 'basic' && hash('sha256', given.token) === hash('sha256', token)
        ? BUILT_IN_CONNECT.user
        : undefined;
    const open = this.forUsers({ challenges: [], authenticate }, mount);
    return async () => ({ url: await open(), auth: { token } });
  }

  async close(): Promise<void> {
    await Promise.all(this.#listeners.map((listener) => listener.close()));
  }
}
