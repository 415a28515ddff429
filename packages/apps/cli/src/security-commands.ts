// The part of the command table that manages ACLs, users, tokens and certificates.

import type { CommandTable } from './command/program.ts';

export const SECURITY_COMMANDS: CommandTable = {
  acls: {
    summary: 'list, add, remove and explain ACLs',
    aliases: ['acl'],
    commands: {
      list: {
        summary: 'list ACLs',
        aliases: ['ls'],
        add: async (parent) => (await import('./acls/list.ts')).addAclsList(parent),
      },
      add: {
        summary: 'add ACLs',
        aliases: ['create'],
        add: async (parent) => (await import('./acls/add.ts')).addAclsAdd(parent),
      },
      remove: {
        summary: 'remove ACLs',
        aliases: ['rm', 'delete'],
        add: async (parent) => (await import('./acls/remove.ts')).addAclsRemove(parent),
      },
      explain: {
        summary: 'show what a principal is allowed to do, and which ACL decides it',
        aliases: ['why'],
        add: async (parent) => (await import('./acls/explain.ts')).addAclsExplain(parent),
      },
    },
  },
  users: {
    summary: 'list, set and remove SCRAM users',
    aliases: ['user'],
    commands: {
      list: {
        summary: 'list SCRAM users',
        aliases: ['ls'],
        add: async (parent) => (await import('./users/list.ts')).addUsersList(parent),
      },
      set: {
        summary: 'add a user or change its password',
        aliases: ['add', 'create', 'change'],
        add: async (parent) => (await import('./users/set.ts')).addUsersSet(parent),
      },
      remove: {
        summary: 'remove users',
        aliases: ['rm', 'delete'],
        add: async (parent) => (await import('./users/remove.ts')).addUsersRemove(parent),
      },
    },
  },
  tokens: {
    summary: 'create, list, renew and expire delegation tokens',
    aliases: ['token'],
    commands: {
      list: {
        summary: 'list delegation tokens',
        aliases: ['ls'],
        add: async (parent) => (await import('./tokens/tokens.ts')).addTokensList(parent),
      },
      create: {
        summary: 'create a delegation token',
        aliases: ['add'],
        add: async (parent) => (await import('./tokens/tokens.ts')).addTokensCreate(parent),
      },
      renew: {
        summary: 'renew a delegation token',
        add: async (parent) => (await import('./tokens/tokens.ts')).addTokensRenew(parent),
      },
      expire: {
        summary: 'expire a delegation token',
        aliases: ['rm', 'delete'],
        add: async (parent) => (await import('./tokens/tokens.ts')).addTokensExpire(parent),
      },
    },
  },
  certificates: {
    summary: 'show and renew the certificates of a broker started with --secure',
    aliases: ['certificate', 'certs'],
    commands: {
      show: {
        summary: 'show the CA certificate and the broker certificate',
        aliases: ['list', 'ls'],
        add: async (parent) => (await import('./certificates/certificates.ts')).addCertificatesShow(parent),
      },
      renew: {
        summary: 'issue a new broker certificate, optionally for more host names',
        add: async (parent) => (await import('./certificates/certificates.ts')).addCertificatesRenew(parent),
      },
      client: {
        summary: 'issue a client certificate',
        add: async (parent) => (await import('./certificates/certificates.ts')).addCertificatesClient(parent),
      },
      'rotate-ca': {
        summary: 'replace the CA without an outage',
        add: async (parent) => (await import('./certificates/rotate-ca.ts')).addCertificatesRotateCa(parent),
      },
    },
  },
};
