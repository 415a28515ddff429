// Locates the program that a test starts as `moldau`.
import { join } from 'node:path';

/** The file with which Node.js runs `moldau`. CI sets the variable to the release build. */
export const CLI: string = process.env['MOLDAU_TEST_CLI'] ?? join(import.meta.dirname, '../src/main.ts');
