// The configs that every source has.

import { optional, text } from '../settings/setting.ts';
import { TRANSFORM_SETTINGS } from '../transforms/plan-transforms.ts';

export const SOURCE_SETTINGS = {
  'connector.class': text('the name of the connector, or the path of a plugin module'),
  topic: optional(text('the topic to produce to')),
  'key.converter': optional(
    text('the converter for record keys. Default: strings as UTF-8, bytes unchanged, and other values as JSON'),
  ),
  'value.converter': optional(text('the converter for record values. Default: as for keys')),
  ...TRANSFORM_SETTINGS,
};
