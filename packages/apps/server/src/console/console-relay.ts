// Runs the console in a child process and forwards HTTP requests to it, so that the console cannot delay or
// crash the broker.
//
//   browser ──> the broker's HTTP listener ──> forward() ──loopback──> console-process.ts ──Kafka──> brokers
//
// Invariants:
// - The child runs only between a request and IDLE_TIMEOUT_MS without requests. A request restarts a dead
//   one.
// - Secrets reach the child through IPC, never through its command line or environment.
import { type ChildProcess, fork } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import type { Agent, IncomingMessage, ServerResponse } from 'node:http';
import type { BrokerAccess } from '@moldau/broker/console-access';
import type { Logger } from '@moldau/broker/logger';
import type { ConsoleOptions, SessionStore } from '@moldau/console';
import { HttpError } from '@moldau/http';
import type { Clock, Timer } from '@moldau/runtime';
import { killIfOrphaned, lowerPriority, sendToChild } from '@moldau/runtime/node/child-program';
import { programPath } from '../program-path.ts';
import { relayRequest } from '../supervisor/relay-request.ts';

export const TOKEN_HEADER = 'x-moldau-token';
export const ADDRESS_HEADER = 'x-moldau-client-address';

export const IDLE_TIMEOUT_MS = 15 * 60_000;
/** After a crash, requests fail for this long, so that a crash at startup cannot keep a core busy. */
export const RESTART_DELAY_MS = 1000;
/** A child that does not exit within this time is killed. */
const STOP_TIMEOUT_MS = 2000;
/** A child is killed if it does not start, or does not respond to a probe, within this time. */
export const HANG_TIMEOUT_MS = 120_000;
const MAX_IDLE_SOCKETS = 16;
/**
 * These variables can hold the broker's storage credentials, or options that are meant only for the broker.
 */
const PRIVATE_VARIABLE = /^(?:AWS_|PG|KAFKA_|MOLDAU_|NODE_OPTIONS$)/;
/** Half the interval at which brokers reload their certificates. */
const RELOAD_ACCESS_MS = 5000;

export interface ConsoleSetup {
  readonly access: BrokerAccess;
  readonly options: Omit<ConsoleOptions, 'connection' | 'version' | 'onError'>;
}

export type SupervisorMessage =
  | { readonly type: 'start'; readonly setup: ConsoleSetup; readonly token: string }
  | { readonly type: 'access'; readonly access: BrokerAccess }
  | { readonly type: 'host-restricted'; readonly users: readonly string[] }
  | { readonly type: 'result'; readonly id: number; readonly value?: unknown; readonly error?: string };

const send: (child: ChildProcess, message: SupervisorMessage) => void = sendToChild;

/** A call of the child to the supervisor's session store. */
export type SessionCall = {
  [Method in keyof SessionStore]: {
    readonly method: Method;
    readonly args: Parameters<SessionStore[Method]>;
  };
}[keyof SessionStore];

export type ChildMessage =
  | { readonly type: 'call'; readonly id: number; readonly call: SessionCall }
  | { readonly type: 'listening'; readonly port: number }
  | { readonly type: 'error'; readonly stack: string };

export interface SupervisorOptions {
  /** Called each time the child starts. */
  readonly setup: () => Promise<ConsoleSetup>;
  /**
   * Called regularly while the child runs, so that it learns of new CAs. Absent if the brokers use no TLS.
   */
  readonly reloadAccess?: (() => Promise<BrokerAccess>) | undefined;
  /** The child gets the users again whenever the result is a different array. */
  readonly hostRestrictedUsers: () => readonly string[] | Promise<readonly string[]>;
  readonly sessions: SessionStore;
  readonly tls: boolean;
  readonly heapMegabytes: number;
  /** How far the child's scheduling priority is below the broker's, from 0 to 19. */
  readonly niceness: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface Child {
  readonly process: ChildProcess;
  readonly token: string;
  readonly agent: Agent;
  readonly port: Promise<number>;
  hostRestrictedUsers?: readonly string[];
  hangTimer?: Timer;
  reloadTimer?: Timer;
}

const http = process.getBuiltinModule('node:http');
const unavailable = (): HttpError => new HttpError(503, 'The console is restarting. Retry in a moment.');

export class ConsoleSupervisor {
  readonly #options: SupervisorOptions;
  #child: Child | undefined;
  #requests = 0;
  #idleTimer: Timer | undefined;
  #nextStartMs = -Infinity;

  constructor(options: SupervisorOptions) {
    this.#options = options;
  }

  /** @throws HttpError 503 if the child fails before it responds */
  async forward(request: IncomingMessage, response: ServerResponse, clientAddress: string): Promise<void> {
    this.#requests += 1;
    this.#idleTimer?.cancel();
    try {
      const child = (this.#child ??= this.#start());
      const port = await child.port;
      const users = await this.#options.hostRestrictedUsers();
      if (users !== child.hostRestrictedUsers) send(child.process, { type: 'host-restricted', users });
      child.hostRestrictedUsers = users;
      const headers = {
        ...request.headers,
        ...(this.#options.tls ? { 'x-forwarded-proto': 'https' } : {}),
        [TOKEN_HEADER]: child.token,
        [ADDRESS_HEADER]: clientAddress,
      };
      if (!request.socket.destroyed)
        await relayRequest(request, response, { port, headers, agent: child.agent, unavailable });
    } finally {
      if (--this.#requests === 0)
        this.#idleTimer = this.#options.clock.setTimer(IDLE_TIMEOUT_MS, () => this.#stop());
    }
  }

  /** Makes the child end its streaming responses and exit. Later requests fail. */
  close(): void {
    this.#nextStartMs = Infinity;
    this.#idleTimer?.cancel();
    this.#stop();
  }

  #stop(): void {
    const child = this.#child?.process;
    if (child === undefined) return;
    this.#child = undefined;
    if (child.connected) child.disconnect();
    const kill = (): void => void child.kill('SIGKILL');
    const timer = this.#options.clock.setTimer(STOP_TIMEOUT_MS, kill);
    process.once('exit', kill);
    child.once('exit', () => {
      timer.cancel();
      process.off('exit', kill);
    });
  }

  #start(): Child {
    const { clock, logger, heapMegabytes, niceness, setup } = this.#options;
    if (clock.monotonic() < this.#nextStartMs) throw unavailable();
    const forked = fork(programPath('console-process'), {
      execArgv: [`--max-old-space-size=${heapMegabytes}`],
      env: Object.fromEntries(Object.entries(process.env).filter(([name]) => !PRIVATE_VARIABLE.test(name))),
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    });
    lowerPriority(forked, niceness);
    killIfOrphaned(forked);
    const port = Promise.withResolvers<number>();
    const child: Child = {
      process: forked,
      token: randomBytes(32).toString('hex'),
      agent: new http.Agent({ keepAlive: true, maxFreeSockets: MAX_IDLE_SOCKETS }),
      port: port.promise,
    };
    let output = '';
    const onExit = (reason: string): void => {
      port.reject(unavailable());
      child.hangTimer?.cancel();
      child.reloadTimer?.cancel();
      child.agent.destroy();
      if (this.#child !== child) return;
      this.#stop();
      this.#nextStartMs = clock.monotonic() + RESTART_DELAY_MS;
      logger.error({ event: 'console.exited', reason, output }, 'console process exited unexpectedly');
    };
    forked.stderr?.setEncoding('utf8').on('data', (text: string) => (output = (output + text).slice(-4000)));
    forked.on('error', (error) => onExit(error.message));
    forked.once('close', (code, signal) => onExit(signal ?? `exit code ${code}`));
    forked.on('message', (message: ChildMessage) => {
      if (message.type === 'listening') port.resolve(message.port);
      else if (message.type === 'call') this.#respond(forked, message.id, message.call);
      else logger.error({ event: 'console.request_failed', error: message.stack }, 'console request failed');
    });
    setup().then(
      (loaded) => send(forked, { type: 'start', setup: loaded, token: child.token }),
      (error: Error) => onExit(error.message),
    );
    this.#watchForHang(child);
    this.#reloadAccess(child);
    logger.info({ event: 'console.started', consolePid: forked.pid }, 'console process started');
    return child;
  }

  #respond(child: ChildProcess, id: number, call: SessionCall): void {
    const { sessions } = this.#options;
    (call.method === 'describe' ? sessions.describe(...call.args) : sessions.logOut(...call.args)).then(
      (value) => send(child, { type: 'result', id, value }),
      (error: Error) => send(child, { type: 'result', id, error: error.message }),
    );
  }

  #reloadAccess(child: Child): void {
    const { clock, reloadAccess } = this.#options;
    if (reloadAccess === undefined) return;
    child.reloadTimer = clock.setTimer(RELOAD_ACCESS_MS, () => {
      this.#reloadAccess(child);
      // The broker logs files that cannot be loaded. The child keeps the certificates that it has.
      reloadAccess().then(
        (access) => send(child.process, { type: 'access', access }),
        () => {},
      );
    });
  }

  /**
   * Sends one probe per interval. Any response, even the 403 for a missing token, shows that the child runs.
   */
  #watchForHang(child: Child): void {
    let hasResponded = false;
    const probe = (port: number): void => {
      const onResponse = (response: IncomingMessage): void => {
        hasResponded = true;
        response.resume();
      };
      http.get({ host: '127.0.0.1', port, agent: child.agent }, onResponse).on('error', () => {});
    };
    child.port.then(probe, () => {});
    child.hangTimer = this.#options.clock.setTimer(HANG_TIMEOUT_MS, () => {
      if (hasResponded) this.#watchForHang(child);
      else child.process.kill('SIGKILL');
    });
  }
}
