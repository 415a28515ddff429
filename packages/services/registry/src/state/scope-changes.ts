// The decisions that change the config or the mode of a scope, which is a subject or a whole context.

import type { Update } from '../log/schema-log.ts';
import { compact, type Config, type ConfigChange, type Mode } from './model.ts';
import { configRecord, modeRecord } from './records.ts';
import { RegistryError, subjectNotFound } from './registry-error.ts';
import { isLive, type RegistryState } from './registry-state.ts';
import {
  checkScope,
  checkSubject,
  contextOf,
  GLOBAL_CONTEXT,
  isContextScope,
  qualify,
} from './subject-name.ts';

/** @throws RegistryError if the scope is in a read-only mode */
export function checkWritable(state: RegistryState, scope: string): void {
  if (state.effectiveMode(scope).startsWith('READONLY'))
    throw new RegistryError(
      'OPERATION_NOT_PERMITTED',
      `${describeScope(scope)} is in read-only mode. Set the mode to READWRITE to change it.`,
    );
}

const describeScope = (scope: string): string =>
  isContextScope(scope) ? `Context ${contextOf(scope)}` : `Subject ${scope}`;

export function updateConfig(state: RegistryState, scope: string, change: ConfigChange): Update<void> {
  checkScope(scope);
  checkWritable(state, scope);
  if (typeof change.alias === 'string') {
    checkSubject(scope);
    checkSubject(qualify(change.alias, contextOf(scope)));
  }
  const current = state.config(scope);
  const changed = Object.entries(change).filter(([, value]) => value !== undefined);
  const config: Config = compact({ ...current, ...Object.fromEntries(changed) });
  const isUnchanged = JSON.stringify(config) === JSON.stringify(current ?? {});
  return { records: isUnchanged ? [] : [configRecord(scope, config)], result: undefined };
}

/** The result is the previous config. */
export function deleteConfig(state: RegistryState, scope: string): Update<Config> {
  const config = state.config(scope);
  if (config === undefined && !isContextScope(scope)) throw subjectNotFound(scope);
  checkWritable(state, scope);
  return {
    records: config === undefined ? [] : state.tombstones({ type: 'CONFIG', subject: scope }),
    result: { compatibilityLevel: state.effectiveConfig(scope).compatibilityLevel, ...config },
  };
}

export function setMode(state: RegistryState, scope: string, mode: Mode, force: boolean): Update<void> {
  checkScope(scope);
  if (mode === 'IMPORT' && !force && state.effectiveMode(scope) !== 'IMPORT' && hasLiveVersions(state, scope))
    throw new RegistryError(
      'OPERATION_NOT_PERMITTED',
      'Cannot import since found existing subjects. Delete them, or set the mode with force=true.',
    );
  return { records: state.mode(scope) === mode ? [] : [modeRecord(scope, mode)], result: undefined };
}

/** The result is the previous mode. */
export function deleteMode(state: RegistryState, scope: string): Update<Mode> {
  const mode = state.mode(scope);
  if (mode !== undefined)
    return { records: state.tombstones({ type: 'MODE', subject: scope }), result: mode };
  if (!isContextScope(scope)) throw subjectNotFound(scope);
  return { records: [], result: state.effectiveMode(scope) };
}

function hasLiveVersions(state: RegistryState, scope: string): boolean {
  const context = contextOf(scope);
  const subjects = isContextScope(scope)
    ? state.subjects().filter((subject) => context === GLOBAL_CONTEXT || contextOf(subject) === context)
    : [scope];
  return subjects.some((subject) => state.versions(subject).some(isLive));
}
