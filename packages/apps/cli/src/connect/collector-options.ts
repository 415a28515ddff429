// The flags with which `moldau serve` and `moldau connect serve` set up the port of their collectors.

import { type Command, Option } from 'commander';
import { collectList, parseAddress } from '../command/option-values.ts';

/** @param hostFlag the flag whose host is the default */
export function addCollectorOptions(command: Command, hostFlag: string): void {
  command
    .addOption(
      new Option(
        '--collector <host:port>',
        `address at which http sources receive events from anyone (default: port 9070 on the host of ${hostFlag})`,
      )
        .env('MOLDAU_COLLECTOR')
        .argParser(parseAddress),
    )
    .addOption(
      new Option(
        '--collector-trusted-proxies <list>',
        'the proxies whose X-Forwarded-For header names the visitor: addresses, CIDR ranges or "private"',
      )
        .env('MOLDAU_COLLECTOR_TRUSTED_PROXIES')
        .argParser(collectList),
    );
}
