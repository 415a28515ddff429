// Suggests the equivalent `moldau` command when the user types a command line in the style of Kafka's
// scripts, rpk, kcat, docker or kubectl. It runs only after parsing has failed.
//
// The rewrite rules are applied to the whole command line in order: first the command rules, then the option
// rules.
//
// Invariant: a suggestion is a valid command line and does no more than the user intended.

type RewriteRule = readonly [pattern: RegExp, replacement: string];

const COMMAND_RULES: readonly RewriteRule[] = [
  // kubectl, docker: the verb comes first.
  [/^get (topic|group|broker|user|acl|quota|transaction|profile)s?$/, '$1s list'],
  [/^(?:get|describe|inspect) (topic|group|broker|transaction)s? /, '$1s describe '],
  [/^(create|delete|rm|list|ls) (topic|group|broker|user|acl|quota|transaction|profile)s?(?= |$)/, '$2s $1'],
  [/^(topics|groups) (?:inspect|show|info|get) /, '$1 describe '],
  [/^(?:topics apply|connect (?:apply|run))(?: -f| --file)? /, 'apply -f '],
  [/^(?:logs|tail|read)(?: -f| --follow)?(?= )/, 'consume'],
  [/^(?:redpanda |broker )?(?:run|start|up|server)(?= |$)/, 'serve'],
  [/^version$/, '--version'],
  [/^config use-context /, 'profile use '],
  // rpk
  [/^topics? (produce|consume)(?= )/, '$1'],
  [/^topics? alter-config (\S+) --set /, 'topics alter $1 -c '],
  [/^(?:cluster (?:info|metadata|status)|info|status|ps)$/, 'brokers list'],
  [/^(?:cluster )?health$/, 'doctor'],
  [/^security (user|acl) /, '$1s '],
  [/^users create /, 'users set '],
  [/^profile create /, 'profile add '],
  // kcat: an option such as -L selects the command.
  [/^(-.*|)-L(?= |$)/, 'topics list $1'],
  [/^(-.*|)-C(?= |$)/, 'consume $1'],
  [/^(-.*|)-P(?= |$)/, 'produce $1'],
  [/^(-.*|)-G (\S+)/, 'consume $1-g $2'],
  // Kafka's scripts: the subcommand is given as an option, such as --list.
  [/^topics?(.*) --alter(?=.* --partitions )/, 'topics add-partitions$1'],
  [/^(topic|group|acl)s?(.*) --(list|create|describe|delete|alter|add|remove)(?= |$)/, '$1s $3$2'],
  [/^topics describe$/, 'topics list'],
  [/^(?:consumer-)?groups? reset-offsets(?= )/, 'groups seek'],
  [/^(?:consumer-)?groups?(.*) --reset-offsets(?= )/, 'groups seek$1'],
  [/^groups describe(?=.* --(?:group|all-groups))/, 'groups lag'],
  [/^consumer-groups?(?= )/, 'groups'],
  [/^configs?(.*) --describe(?= )/, 'configs get$1'],
  [/^configs?(.*) --alter(?=.* --add-config )/, 'configs set$1'],
  [/^configs?(.*) --alter(?=.* --delete-config )/, 'configs unset$1'],
];

const OPTION_RULES: readonly RewriteRule[] = [
  [/ --?(?:command-config|consumer\.config|producer\.config) \S+/, ' --profile NAME'],
  [/^((?!topics create|consume|produce).*) -p (?=[a-z])/, '$1 --profile '],
  [/^((?:topics|consume|produce) .*?)(?:-t|--topic) /, '$1'],
  [/^(topics add-partitions .*)--partitions /, '$1-n '],
  [/^((?:topics|groups) (?:delete|rm) .*?)(?:--force|-f)(?= |$)/, '$1--yes'],
  [/^(groups .*?)--group /, '$1'],
  [/^(groups lag.*) --all-groups/, '$1'],
  [/^(groups seek .*) --execute/, '$1'],
  [/^(groups seek .*)--to-(earliest|latest)/, '$1--to $2'],
  [/^(groups seek .*)--to-datetime /, '$1--to '],
  [/^(groups seek .*)--to-offset /, '$1--to offset:'],
  [/^(groups seek .*)--shift-by /, '$1--to shift:'],
  [/^(configs .*)--entity-type (topic|broker|group)s --entity-name /, '$1$2 '],
  [/^(configs .*)--(?:add|delete)-config /, '$1'],
  [/^(consume .*)--from-beginning/, '$1--from earliest'],
  [/^(consume .*)(?:-o|--offset) (?:beginning|start|earliest)/, '$1--from earliest'],
  [/^(consume .*)(?:-o|--offset) (?:end|latest)/, '$1--from latest'],
  [/^(consume .*)(?:(?:-o|--offset) -|--tail )(?=\d)/, '$1--last '],
  [/^(consume .*)(?:-o|--offset) (?=\d)/, '$1--from '],
  [/^(consume .*)--since (?=\d)/, '$1--from -'],
  [/^(consume .*)(?:-c|--num|--max-messages) /, '$1-n '],
  [/^(consume .*)--timeout-ms \d+/, '$1--exit'],
  [/^(consume .*)--property print\.key=true/, '$1-f "%k %s\\n"'],
  [/^(consume .*)--consumer-property group\.id=/, '$1-g '],
  [/^(consume .*)-J(?= |$)/, '$1-o json'],
  [/^(consume .*) (?:--follow|-f$)/, '$1'],
  [/^(produce .*)--property parse\.key=true/, '$1'],
  [/^(produce .*)--property key\.separator=/, '$1-K '],
];

/** Returns the equivalent `moldau` command line, or undefined if no rule matches. */
export function suggestCommandLine(argv: readonly string[]): string | undefined {
  const typed = argv.map((word) => (/\s/.test(word) ? JSON.stringify(word) : word)).join(' ');
  const spaced = typed.replaceAll(/(^| )(--[a-z.-]+)=/g, '$1$2 ');
  const suggestion = [...COMMAND_RULES, ...OPTION_RULES]
    .reduce((line, [pattern, replacement]) => line.replace(pattern, replacement), spaced)
    .replaceAll(/ +/g, ' ')
    .trim();
  return suggestion === spaced ? undefined : `moldau ${suggestion}`;
}
