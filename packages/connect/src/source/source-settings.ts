// The configs that every source has.

import { optional, text } from '../settings/setting.ts';
import { TRANSFORM_SETTINGS } from '../transforms/plan-transforms.ts';

export const SOURCE_SETTINGS = {
  'connector.class': text('which connector it is, or the path of a module that has one'),
  topic: optional(text('the topic to write to')),
  'key.converter': optional(
    text('how keys are written: a converter; without it text as UTF-8, other things as JSON'),
  ),
  'value.converter': optional(text('how values are written, likewise')),
  ...TRANSFORM_SETTINGS,
};
