// `moldau certificates`: shows and issues the certificates of a broker started with --secure. It works on the
// data directory, so it must run on the broker's machine. A running broker reloads changed certificates.

import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Command } from 'commander';
import { commonNameOf, issue } from '@moldau/broker/security/certificates/authority.ts';
import { notFound, usageFailure } from '../command/command-failure.ts';
import { localCommand, runs } from '../command/client-command.ts';
import { hostsOf, plainHost, SecurityFolder } from '../secure/security-folder.ts';
import { countFrom, gatherList } from '../values/count.ts';
import { writeOwnersFile } from '../values/owners-file.ts';

interface FolderOptions {
  readonly data: string;
}

const CLIENT_DAYS = 365;
const MOST_DAYS = 3650;

function certificatesCommand(parent: Command, name: string): Command {
  return localCommand(parent, name).option('--data <dir>', 'the broker\'s data directory', './data');
}

/** @throws CommandFailure if the broker was never started with --secure */
function folderOf({ data }: FolderOptions): SecurityFolder {
  const folder = new SecurityFolder(data);
  if (!folder.exists)
    throw notFound(
      `There is no certificate authority in ${folder.path}.`,
      '"moldau serve --secure" creates one. Use --data to select the data directory.',
    );
  return folder;
}

export function addCertificatesShow(parent: Command): void {
  certificatesCommand(parent, 'show').action(
    runs<FolderOptions>(async (context, options) => {
      const folder = folderOf(options);
      const data = ['ca.pem', 'broker.pem'].map((file) => {
        const certificate = new X509Certificate(readFileSync(folder.file(file)));
        return {
          name: commonNameOf(certificate),
          hosts: hostsOf(certificate),
          validUntil: certificate.validToDate.toISOString(),
          fingerprint: certificate.fingerprint256,
          file: folder.file(file),
        };
      });
      await context.output.show({
        data,
        tables: data.map(({ name, hosts, validUntil, fingerprint, file }) => ({
          fields: [
            ['name', name],
            ['for', hosts.length === 0 ? 'signing' : hosts.join(', ')],
            ['valid until', validUntil],
            ['SHA-256', fingerprint],
            ['file', file],
          ],
        })),
      });
    }),
  );
}

export function addCertificatesRenew(parent: Command): void {
  certificatesCommand(parent, 'renew')
    .description(
      'Issue a new key and certificate for the broker. A running broker loads them within a minute, ' + 'without disrupting clients.',
    )
    .option('--host <name>', 'an additional host name or IP address of the broker; may be repeated', gatherList)
    .action(
      runs<FolderOptions & { readonly host?: readonly string[] }>(async (context, options) => {
        const folder = folderOf(options);
        folder.renew((options.host ?? []).map(plainHost), Date.now(), true);
        const validUntil = folder.certificate.validToDate.toISOString();
        const hosts = hostsOf(folder.certificate);
        await context.output.show({
          data: { hosts, validUntil },
          tables: [`Issued a new certificate for ${hosts.join(', ')}, valid until ${validUntil}.`],
        });
      }),
    );
}

export function addCertificatesClient(parent: Command): void {
  certificatesCommand(parent, 'client <user>')
    .description(
      'Issue a client certificate for mutual TLS (ssl.client.auth). The key and the certificate are ' + 'written to one PEM file.',
    )
    .option('--days <n>', 'validity period in days', countFrom(1, MOST_DAYS), CLIENT_DAYS)
    .option('--out <file>', 'output file (default: USER.pem in the security directory)')
    .action(
      runs<FolderOptions & { readonly days: number; readonly out?: string }>(
        async (context, { data, days, out }, user: string) => {
          if (!/^[\w.@-]{1,64}$/.test(user))
            throw usageFailure('A user name must consist of 1 to 64 letters, digits, ".", "_", "@" and "-".');
          if (['ca', 'broker'].includes(user) && out === undefined)
            throw usageFailure(`The file name ${user}.pem is reserved. Use --out.`);
          const folder = folderOf({ data });
          const { certificate, key } = issue(folder.authority, { name: user, nowMs: Date.now(), days });
          const file = out ?? join(folder.path, `${user}.pem`);
          writeOwnersFile(file, `${key}${certificate}`);
          await context.output.show({
            data: { user, file, days },
            tables: [`Wrote the key and certificate of ${user} to ${file}. In ACLs, the principal is User:CN=${user}.`],
          });
        },
      ),
    );
}
