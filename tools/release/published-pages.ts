// Rewrites the pages for a Moldau that npm has. Until then, they install from a clone or a git URL, because
// anyone could register an unpublished name. The functions here do no I/O.
//
// Invariant: no installation command in the repository names an npm package before the first release.
import { posix } from 'node:path';
import { toNpmName } from '../packages.ts';

/** A passage of a page, in which a space also matches a line break, and its replacement. */
type Replacement = readonly [before: string, after: string];

const CREATE_PROJECT = '```sh\nnpx moldau init shop\ncd shop\nnpm run dev\n```';
const CREATE_FROM_CLONE = '```sh npm run moldau -- init ../shop cd ../shop npm run dev ```';

const REPLACEMENTS: Readonly<Record<string, readonly Replacement[]>> = {
  'README.md': [
    [
      'You need Node.js 20 or later. Run these commands in a clone of this repository:',
      `With Node.js 22.15 or later, create a project and run it:\n\n${CREATE_PROJECT}\n\n` +
        'The rest of this page uses a clone of this repository:',
    ],
    ['Nothing is on npm yet. Every', 'Every'],
  ],
  'README.ko.md': [
    [
      'Node.js 20 이상이 필요합니다. 저장소를 클론한 디렉터리에서 다음 명령을 실행하세요.',
      `Node.js 22.15 이상에서 프로젝트를 만들고 실행합니다.\n\n${CREATE_PROJECT}\n\n` +
        '이 문서의 나머지는 저장소를 클론한 디렉터리에서 실행합니다.',
    ],
    ['아직 npm에는 배포하지 않았습니다. `main`', '`main`'],
  ],
  'docs/getting-started.md': [
    [
      'Node.js 20 or later, npm, curl and a clone of this repository.',
      'Node.js 22.15 or later, npm and curl.',
    ],
    [
      'Run these commands in the clone. If `npm start` is running there, stop it first.',
      'Create a project, and run it. If another broker is running, stop it first.',
    ],
    [CREATE_FROM_CLONE, CREATE_PROJECT],
    [
      "Without a clone, create the project [from the repository's git URL](operations/installing.md#with-npm).  ",
      '',
    ],
    ["The new project links to the clone's packages and to its Node.js 26, so keep the clone. `", '`'],
  ],
  'docs/getting-started.ko.md': [
    ['Node.js 20 이상, npm, curl, 그리고 이 저장소의 클론이', 'Node.js 22.15 이상, npm, curl이'],
    [
      '클론한 디렉터리에서 다음 명령을 실행합니다. `npm start`가 실행 중이라면',
      '프로젝트를 만들고 실행합니다. 다른 브로커가 실행 중이라면',
    ],
    [CREATE_FROM_CLONE, CREATE_PROJECT],
    ['클론이 없다면 [저장소의 git URL](operations/installing.md#with-npm)로 프로젝트를 만드세요.  ', ''],
    ['새 프로젝트는 클론의 패키지와 Node.js 26을 링크해서 쓰므로 클론을 지우지 마세요. `', '`'],
  ],
  'docs/guides/client/README.md': [
    ['In a clone of this repository, [`npm run moldau -- init DIR`]', '[`npx moldau init DIR`]'],
    [
      'Nothing is published to npm yet. To install a package by hand, run `npm run build:packages` in the clone.',
      'To install only the client, run `npm install @moldau/client`.\n\n' +
        'To try an unreleased version, run `npm run build:packages` in a clone of this repository.',
    ],
  ],
  'docs/operations/installing.md': [
    [
      'No release is published yet. Build the archive in a clone of the repository,',
      "Download it and `SHA256SUMS` from the repository's releases on GitHub.\n" +
        'Or build it in a clone of the repository,',
    ],
  ],
};

/** The pages that `toPublishedPage` may change. */
export const INSTALLATION_PAGES: readonly string[] = [...Object.keys(REPLACEMENTS), 'packages/*/*/README.md'];

const ABOUT = 'an event streaming platform for Node.js teams that speaks the protocol of Apache Kafka';

/**
 * Returns the page with instructions that install from npm.
 * @param file the path relative to the repository root
 * @throws if the page lacks a passage that must be replaced
 */
export function toPublishedPage(file: string, page: string): string {
  if (file.startsWith('packages/'))
    return page
      .replace(/^.* build:packages .*\n/m, '')
      .replaceAll(/\.\.\/moldau\/\.cache\/packages\/(\w+)\.tgz/g, (_, name: string) => toNpmName(name))
      .replace(/^ {4}moldau init (\w+) {4}/m, '    npx moldau init $1');
  return (REPLACEMENTS[file] ?? []).reduce((text, [before, after]) => {
    const pattern = new RegExp(
      before
        .split(' ')
        .map((word) => RegExp.escape(word))
        .join(String.raw`\s`),
    );
    if (!pattern.test(text))
      throw new Error(`${file} no longer has "${before}". Update tools/release/published-pages.ts.`);
    return text.replace(pattern, () => after);
  }, page);
}

/**
 * Returns a package's README for npm, whose reader may not know Moldau, and has none of its other files.
 * @param file the path relative to the repository root
 * @param repositoryUrl the repository's page on GitHub
 */
export function toNpmPage(file: string, page: string, repositoryUrl: string, version: string): string {
  const toUrl = (link: string): string =>
    `${repositoryUrl}/blob/v${version}/${posix.join(posix.dirname(file), link)}`;
  const about =
    `This package is part of [Moldau](${repositoryUrl}), ${ABOUT}. ` +
    `See [its documentation](${repositoryUrl}/blob/v${version}/docs/README.md).`;
  const [title, summary, ...rest] = toPublishedPage(file, page)
    .replaceAll(/(?<=\]\()(?![a-z]+:|#)[^\s)]+(?=\))/g, toUrl)
    .split('\n\n');
  return [title, summary, about, ...rest].join('\n\n');
}
