// The routes under /config, /mode and /contexts.

import { RegistryError } from '../state/registry-error.ts';
import { contextOf, DEFAULT_CONTEXT, isContextScope, qualify, toContext } from '../state/subject-name.ts';
import { parseConfigBody, parseModeBody } from './request-bodies.ts';
import type { Route } from './route.ts';

/** Each of these routes also exists with `/{subject}`. Without it, the scope is the request's context. */
const scopedRoutes: readonly Omit<Route, 'resource'>[] = [
  {
    action: 'GetConfig',
    method: 'GET',
    path: '/config',
    operation: 'DESCRIBE_CONFIGS',
    handle({ registry: { state }, subject, params, query }) {
      const effective = state.effectiveConfig(subject);
      if (query.flag('defaultToGlobal') || params.subject === undefined) return { json: effective };
      const config = state.config(subject);
      if (config === undefined)
        throw new RegistryError(
          'CONFIG_NOT_FOUND',
          `Subject '${subject}' does not have subject-level compatibility configured. Set defaultToGlobal=true for the config that applies.`,
        );
      // Clients require the level in every config.
      return { json: { compatibilityLevel: effective.compatibilityLevel, ...config } };
    },
  },
  {
    action: 'UpdateConfig',
    method: 'PUT',
    path: '/config',
    operation: 'ALTER_CONFIGS',
    async handle({ registry, subject, body, owner, require }) {
      const change = parseConfigBody(body);
      // Validation follows an alias with the broker's identity, and its errors describe the target's schemas.
      if (typeof change.alias === 'string') require('READ', qualify(change.alias, contextOf(subject)));
      const { changed } = await registry.updateConfig(subject, change, owner);
      const { compatibilityLevel: compatibility, ...rest } = change;
      const properties = Object.entries(change).flatMap(([name, value]) => (value === undefined ? [] : name));
      return {
        json: { compatibility, ...rest },
        change: changed && { scope: subject, compatibility, alias: change.alias, properties },
      };
    },
  },
  {
    action: 'DeleteConfig',
    method: 'DELETE',
    path: '/config',
    operation: 'ALTER_CONFIGS',
    async handle({ registry, subject }) {
      const { result, changed } = await registry.deleteConfig(subject);
      return { json: result, change: changed && { scope: subject } };
    },
  },
  {
    action: 'GetMode',
    method: 'GET',
    path: '/mode',
    operation: 'DESCRIBE_CONFIGS',
    handle({ registry: { state }, subject, params, query }) {
      const inherits = query.flag('defaultToGlobal') || params.subject === undefined;
      const mode = inherits ? state.effectiveMode(subject) : state.mode(subject);
      if (mode === undefined)
        throw new RegistryError(
          'MODE_NOT_FOUND',
          `Subject '${subject}' does not have subject-level mode configured. Set defaultToGlobal=true for the mode that applies.`,
        );
      return { json: { mode } };
    },
  },
  {
    action: 'SetMode',
    method: 'PUT',
    path: '/mode',
    operation: 'ALTER_CONFIGS',
    async handle({ registry, subject, body, query, owner, require }) {
      const mode = parseModeBody(body);
      // An import chooses ids, which all subjects of the context have in common.
      if (mode === 'IMPORT' && !isContextScope(subject))
        require('ALTER_CONFIGS', qualify('', contextOf(subject)));
      const { changed } = await registry.setMode(subject, mode, query.flag('force'), owner);
      return { json: { mode }, change: changed && { scope: subject, mode } };
    },
  },
  {
    action: 'DeleteMode',
    method: 'DELETE',
    path: '/mode',
    operation: 'ALTER_CONFIGS',
    async handle({ registry, subject }) {
      const { result: mode, changed } = await registry.deleteMode(subject);
      return { json: { mode }, change: changed && { scope: subject } };
    },
  },
];

export const scopeRoutes: readonly Route[] = [
  ...scopedRoutes.flatMap((route): Route[] => [
    { ...route, resource: 'scope' },
    { ...route, resource: 'scope', path: `${route.path}/{subject}` },
  ]),
  {
    action: 'ListContexts',
    method: 'GET',
    path: '/contexts',
    operation: 'DESCRIBE',
    resource: 'results',
    handle({ registry: { state }, query, allows }) {
      const prefix = toContext(query.text('contextPrefix') ?? '');
      const visible = allows('')
        ? state.contexts()
        : [...new Set([DEFAULT_CONTEXT, ...state.subjects().filter(allows).map(contextOf)])].sort();
      return { items: query.page(visible.filter((context) => context.startsWith(prefix))) };
    },
  },
  {
    action: 'DeleteContext',
    method: 'DELETE',
    path: '/contexts/{context}',
    operation: 'DELETE',
    resource: 'scope',
    async handle({ registry, params }) {
      const context = toContext(params.context!);
      const { changed } = await registry.deleteContext(context);
      return { status: 204, change: changed && { context } };
    },
  },
];
