// Finds the Connect worker of a command, in this order:
//
//   --worker > MOLDAU_CONNECT_URL > the built-in worker, beside the schema registry of `moldau serve`
//
// Invariant: the Kafka credentials go only to a built-in worker, whose URL ends in /connect.

import { MoldauError } from '@moldau/primitives';
import { withKafkaCredentials } from '@moldau/schemas/client/kafka-credentials';
import { splitUrls } from '@moldau/schemas/client/registry-connection';
import type { Command } from 'commander';
import { clientCommand } from '../command/client-command.ts';
import { toConnectOptions } from '../command/client-options.ts';
import { CommandFailure, usageFailure } from '../command/command-failure.ts';
import {
  type ConfigSource,
  createProcessSource,
  resolveConnectionConfig,
} from '../command/connection-options.ts';
import { type RegistryOptions, resolveRegistryConfig } from '../command/registry-options.ts';
import { readProfiles } from '../profile/profile-store.ts';
import { HOW_TO_NAME_WORKER, type WorkerAddress, WorkerClient } from './worker-client.ts';

export interface WorkerOptions extends RegistryOptions {
  readonly worker?: string;
}

const REGISTRY_PATH = /\/schema-registry\/*$/;

/** Adds a subcommand with the --worker option and the connection options. */
export function workerCommand(parent: Command, nameAndArguments: string): Command {
  return clientCommand(parent, nameAndArguments).option(
    '-w, --worker <url>',
    'Connect worker, as http[s]://[user:password@]host:port (env: MOLDAU_CONNECT_URL; default: the built-in one)',
  );
}

/** @throws CommandFailure */
export function openWorker(options: WorkerOptions, signal: AbortSignal): WorkerClient {
  return new WorkerClient(resolveWorker(options, createProcessSource(readProfiles)), signal);
}

/** @throws CommandFailure if no worker is configured */
export function resolveWorker(options: WorkerOptions, sources: ConfigSource): WorkerAddress {
  const named = options.worker ?? (sources.environment.MOLDAU_CONNECT_URL || undefined);
  if (named === undefined) return findBuiltInWorker(options, sources);
  const url = named.includes('://') ? named : `http://${named}`;
  if (!/^[^@]*\/\/[^@]+\/connect\/*$/.test(url)) return { url };
  try {
    return {
      ...withKafkaCredentials({ url }, toConnectOptions(resolveConnectionConfig(options, sources))),
      url,
    };
  } catch (error) {
    throw error instanceof MoldauError
      ? usageFailure(error.message.replaceAll(/(?:schema )?registry/g, 'worker'))
      : error;
  }
}

function findBuiltInWorker(options: WorkerOptions, sources: ConfigSource): WorkerAddress {
  let reason = 'The schema registry is not that of "moldau serve".';
  try {
    const { url, auth, tls } = resolveRegistryConfig(options, sources);
    const [first = ''] = splitUrls(url);
    if (REGISTRY_PATH.test(first)) return { url: first.replace(REGISTRY_PATH, '/connect'), auth, tls };
  } catch (error) {
    if (!(error instanceof CommandFailure)) throw error;
    reason = error.message;
  }
  throw usageFailure(
    `Cannot find a Connect worker beside the schema registry. ${reason}`,
    HOW_TO_NAME_WORKER,
  );
}
