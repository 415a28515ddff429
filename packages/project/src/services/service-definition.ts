// Defines an entry of `services:` in a project file.

import { z } from 'zod';
import { text } from '../file/fields.ts';

export const serviceDefinition = z.strictObject({
  password: text.optional().describe('The password of the user. Default: a generated one.'),
});
