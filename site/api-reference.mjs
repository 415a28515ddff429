// Generates the API reference with TypeDoc. `npm run docs` runs this file (see tools/site/main.ts).
//
// It also writes a site page per package that lists the exports, so that the site's search finds them.
import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { Application, ReflectionKind } from 'typedoc';
import settings from './.cache/settings.json' with { type: 'json' };

const entryPoints = settings.libraries.map((name) => `../packages/*/${name}/src/index.ts`);
const tsconfig = { extends: '../../tsconfig.json', include: entryPoints.map((path) => `../${path}`) };
writeFileSync('.cache/tsconfig.json', JSON.stringify(tsconfig));

const app = await Application.bootstrap({
  name: 'Moldau API',
  entryPoints,
  tsconfig: '.cache/tsconfig.json',
  // `npm run check` does the type checking, with the repository's compiler.
  skipErrorChecking: true,
  readme: 'none',
  excludeInternal: true,
  excludeExternals: true,
  disableSources: true,
  validation: { notExported: false, invalidLink: true },
  navigationLinks: { Documentation: settings.base },
  logLevel: 'Warn',
});
const project = await app.convert();
if (project === undefined) process.exit(1);
// TypeDoc names a module after its directory, as in core/client/src.
const packageOf = ({ name }) => name.split('/')[1];
assert.deepEqual(project.children.map(packageOf).toSorted(), settings.libraries.toSorted());
for (const module of project.children) module.name = `@moldau/${packageOf(module)}`;
app.validate(project);
let router;
app.renderer.on('beginRender', () => (router = app.renderer.router));
await app.generateDocs(project, '.cache/api');
if (app.logger.hasErrors() || app.logger.validationWarningCount > 0) process.exit(1);

mkdirSync('.cache/pages/api', { recursive: true });
for (const module of project.children) {
  const groups = module.groups.map(
    ({ title, children }) => `## ${title}\n\n${children.map(listItem).join('')}`,
  );
  writeFileSync(
    `.cache/pages/api/${module.name.split('/')[1]}.md`,
    [`# ${module.name} API\n`, ...groups].join('\n'),
  );
}

/** Returns a link to an export, followed by the first paragraph of its doc comment. */
function listItem(member) {
  const target = member.kindOf(ReflectionKind.Reference) ? member.getTargetReflectionDeep() : member;
  const comment = target.comment ?? target.signatures?.[0]?.comment;
  const [summary] = (comment?.summary ?? [])
    .map(({ text }) => text)
    .join('')
    .split('\n\n');
  const link = `[\`${member.name}\`](/api/reference/${router.getFullUrl(target)})`;
  return `- ${link}${summary === '' ? '' : `: ${summary.replaceAll('\n', ' ')}`}\n`;
}
