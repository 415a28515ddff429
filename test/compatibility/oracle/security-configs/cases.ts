// Inputs on which Moldau must agree with Kafka: JAAS configs, principal mapping rules and certificate
// subjects.
import {
  compilePrincipalMapping,
  parseJaasOptions,
  readSubject,
} from '@moldau/broker/test-support/internals';

export type Case = readonly [kind: 'jaas' | 'mapping' | 'subject', ...args: string[]];

/** The results of a case, or null if the input is rejected. */
export type Result = readonly string[] | null;

const r = String.raw;

const JAAS_OPTIONS = [
  `a='s3cret' b="it's" c='say "x"';`,
  r`a="a;b=c,d \"q\" \\ ü" user_svc-a.b="x";`,
  r`a="\t\n\101\7\400\q\u0041";`,
  'a=word b=wörd-1.2_$;',
  'a = "" a="second" ;',
  '"user_al@example.com"="x";',
  'user_al@example.com="x";',
  'a=123;',
  'a=p@ss;',
  'a=-x;',
  'a="x" /* b="y" */ c="//z" // d="w"\n;',
  'a=x/y b=z\n;',
  'a="unterminated\nb="x";',
  'a="x"',
  'a;',
  ';',
  'a="x"; Second required;',
  'a="x"; // done',
];

const SUBJECTS = ['CN=Al,OU=Shop,O=Example', r`CN=svc-1.example.com,O=Shop\, Inc./EU,C=DE`, 'CN=ſAM Ü'];

const RULES = [
  'RULE:^CN=(.*?),OU=(Shop|Store).*$/$1@$2/L, RULE:^CN=([^,]+).*/$1/U ,DEFAULT',
  'RULE:^CN=(.*?),OU=.*$/$1/,,DEFAULT',
  'RULE:.*/admin/',
  'RULE:(.*)/x$1/',
  'RULE:CN=(.*?)/$1/',
  'RULE:(?i)^cn=([a-z]+).*$/$1/',
  'RULE:^(?i:cn)=(?i)SAM (.*)$/$1/,RULE:(?i)^cn=(?-i)al.*/no/,DEFAULT',
  r`RULE:^CN=(\p{Alpha}+)\b.*$/$1/`,
  r`RULE:^CN=(\p{L}+)\s(\P{Lower})$/$2$1/L`,
  r`RULE:\ACN\=(?<name>[\w.-]+)\,.*\z/` + '${name}/',
  r`RULE:^CN=\Qsvc-1.example\E(.*?),.*\/EU.*$/a\/b\$1$1/`,
  'RULE:^CN=([^,]++),.*$/$1/',
  'RULE:^CN=(?>.*),O=.*$/atomic/,DEFAULT',
  'RULE:^CN=([a-zA-Z&&[^l]]+)(.*)$/$1/',
  'RULE:^CN=([[A-Z][a-l]]{1,2}).*$/$1/',
  r`RULE:^(?=.*O=Ex)(?!.*OU=Test).*(?<=CN=)(\w+).*$/$1/`,
  'RULE:^(.)N=[^,]*(?:,OU?=([^,]+))*$/$0-$1-$2/',
  'RULE:^CN=(A)?(.*)$/$1-$12-$3/',
  'RULE:^CN=(.*)$/$&$1/',
  'RULE:^CN=.*$/$1/',
  r`RULE:^\x43\u004e=([]A-]|\0163)(.*)$/$1/`,
  'RULE:^CN=(.*$/$1/',
  'RULE:a/b',
];

const COMMON_NAMES = [
  'plain',
  'a=b#c',
  '#a',
  '  two spaces  ',
  ' ',
  'a,b+c"d\\e<f>g;h',
  'a\0b',
  '\rx\ny',
  'Zähler',
];

/** One attribute of type 2.5.4.`type`. */
const attribute = (type: number, value: string, tag = 0x0c): Buffer =>
  der(0x30, der(0x06, Buffer.from([0x55, 4, type])), der(tag, Buffer.from(value)));
const name = (...attributes: Buffer[]): Case => [
  'subject',
  der(0x30, der(0x31, ...attributes)).toString('hex'),
];

export const CASES: readonly Case[] = [
  ...JAAS_OPTIONS.map((options): Case => ['jaas', `a.b.Module required ${options}`]),
  ...['Module OPTIONAL;', 'Module needed;', 'Module;', '"Module" \'required\';'].map((config): Case => [
    'jaas',
    config,
  ]),
  ...RULES.flatMap((rules) => SUBJECTS.map((subject): Case => ['mapping', rules, subject])),
  ...COMMON_NAMES.map((value) => name(attribute(3, value))),
  name(attribute(3, 'a'), attribute(11, 'b')),
  name(attribute(5, '123', 0x13)),
];

/** Moldau's result for a case. */
export function evaluate([kind, first = '', second = '']: Case): Result {
  try {
    if (kind === 'jaas') return [...parseJaasOptions(first)].sort(([a], [b]) => (a < b ? -1 : 1)).flat();
    if (kind === 'subject') {
      // A certificate whose fields before the subject are empty.
      const before = Array.from({ length: 4 }, () => der(0x30));
      return [readSubject(der(0x30, der(0x30, ...before, Buffer.from(first, 'hex'))))];
    }
    const principal = compilePrincipalMapping(first)(second);
    return principal === undefined ? null : [principal];
  } catch {
    return null;
  }
}

function der(tag: number, ...contents: Uint8Array[]): Buffer {
  const content = Buffer.concat(contents);
  return Buffer.concat([Buffer.from([tag, content.length]), content]);
}
