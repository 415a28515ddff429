// The third-party clients, in the order of the result table.
//
// To add a client, export a ClientFactory and list it in `allClients`. For a library, write an agent in its
// language (see `test/compatibility/interop/agent/agent-messages.ts`) and use `startAgentClient`. For a
// command-line tool, implement InteropClient directly, as kcat.ts does.
import type { ClientFactory } from '../client.ts';
import { javaTools, previousJavaTools } from './java-tools.ts';
import { kcat } from './kcat.ts';
import { confluentKafkaPython, franzGo, kafkajs, platformatic } from './libraries.ts';

export const allClients: readonly ClientFactory[] = [
  kafkajs,
  javaTools,
  previousJavaTools,
  platformatic,
  kcat,
  confluentKafkaPython,
  franzGo,
];
