// Validates a connector's converter and transform configs, and builds its conversion pipeline:
//
//     topic ── key.converter, value.converter ──> data ── transforms ──> sink
//     source ── transforms ──> data ── key.converter, value.converter ──> topic
//
// Invariants: every config in one of these sections is applied, rejected, or reported as having no effect.

import type { Clock } from '@moldau/runtime';
import type { Converter } from './converters/converter.ts';
import { CONVERTERS } from './converters/known-converters.ts';
import { checkSection, reportIgnored } from './settings/check-section.ts';
import { type CheckOptions, type GivenSettings, settingText } from './settings/check-settings.ts';
import { closestName } from './settings/closest-name.ts';
import { type NamedSteps, planTransforms } from './transforms/plan-transforms.ts';
import type { Part, Transform } from './transforms/transform.ts';

export interface Conversion {
  /** Without a converter, text is UTF-8, bytes are unchanged, and everything else is JSON. */
  readonly key: Converter | undefined;
  readonly value: Converter | undefined;
  readonly transform: Transform | undefined;
}

export interface ConversionSettings extends NamedSteps {
  readonly 'key.converter': string | undefined;
  readonly 'value.converter': string | undefined;
}

export type PlannedConversion = (clock: Clock) => Conversion;

const SECTIONS = /^(?:(?:transforms|predicates|(?:key|value|header)\.converter)\.|header\.converter$)/;

/** Headers are passed through as bytes, which is what these converters do for text. */
const HEADER_CONVERTERS = [
  'org.apache.kafka.connect.storage.SimpleHeaderConverter',
  'org.apache.kafka.connect.storage.StringConverter',
  'org.apache.kafka.connect.converters.ByteArrayConverter',
];

/** Returns the configs that planConversion() does not check. */
export function outsideConversion(given: GivenSettings): GivenSettings {
  return Object.fromEntries(Object.entries(given).filter(([name]) => !SECTIONS.test(name)));
}

/** Appends validation errors to `problems`. If there are any, the result must not be used. */
export function planConversion(
  settings: ConversionSettings,
  given: GivenSettings,
  options: CheckOptions,
  problems: string[],
): PlannedConversion {
  const transform = planTransforms(settings, given, options, problems);
  const [key, value] = (['key', 'value'] as const).map((part) =>
    planConverter(part, settings[`${part}.converter`], given, options, problems),
  );
  checkHeaderConverter(given, options, problems);
  return (clock) => ({ key: key!(clock), value: value!(clock), transform });
}

function planConverter(
  part: Part,
  name: string | undefined,
  given: GivenSettings,
  options: CheckOptions,
  problems: string[],
): (clock: Clock) => Converter | undefined {
  const prefix = `${part}.converter.`;
  if (name === undefined) {
    reportSection(prefix, `"${part}.converter" is not set`, given, options, problems);
    return () => undefined;
  }
  const found = CONVERTERS.find(
    (each) => each.name === name || each.classes.some((full) => isClass(name, full)),
  );
  if (found === undefined) {
    const names = CONVERTERS.map((each) => each.name);
    const closest = closestName(name, [...names, ...CONVERTERS.flatMap((each) => each.classes)]);
    const advice = closest === undefined ? `Use one of ${names.join(', ')}.` : `Did you mean "${closest}"?`;
    problems.push(
      `${options.of}: "${part}.converter" is "${name}", which is not a known converter. ${advice}`,
    );
    return () => undefined;
  }
  const settings = checkSection(prefix, found, given, options, problems);
  return (clock) => found.open(settings, { part, byClass: name !== found.name, clock });
}

/** Kafka Connect also accepts a plugin's simple class name. */
function isClass(name: string, className: string): boolean {
  return className === name || className.endsWith(`.${name}`);
}

function checkHeaderConverter(given: GivenSettings, options: CheckOptions, problems: string[]): void {
  const name = settingText(given['header.converter'] ?? '') ?? '';
  if (name !== '' && !HEADER_CONVERTERS.some((className) => isClass(name, className)))
    problems.push(
      `${options.of}: "header.converter" is "${name}", which is not supported. Headers are passed on as bytes; remove it or use SimpleHeaderConverter, StringConverter or ByteArrayConverter.`,
    );
  reportSection('header.converter.', 'headers are passed on as bytes', given, options, problems);
}

function reportSection(
  prefix: string,
  reason: string,
  given: GivenSettings,
  options: CheckOptions,
  problems: string[],
): void {
  for (const name of Object.keys(given))
    if (name.startsWith(prefix)) reportIgnored(name, reason, options, problems);
}
