// Usage examples for commands that do not add their own help text. commands.test.ts requires an example for
// every command.

/** Keyed by command path, such as "topics list". */
const EXAMPLES: Readonly<Record<string, readonly string[]>> = {
  serve: [
    'moldau serve --secure',
    'moldau serve --data /var/lib/moldau --listen 0.0.0.0:9092 --set advertised.listeners=PLAINTEXT://kafka.example:9092',
    'moldau serve --backup s3://backups/shop',
    'moldau serve --cluster postgres://moldau@db.example/moldau --bucket s3://records --processes auto',
  ],
  console: ['moldau console -b localhost:9092', 'moldau console --profile prod --read-only'],
  health: ['moldau health', 'moldau health --ready https://kafka.example:9080'],
  'topics list': ['moldau topics list', "moldau topics list 'orders-*' -o json"],
  'topics describe': ['moldau topics describe orders'],
  'topics alter': ['moldau topics alter orders -c retention.ms=3600000 -u cleanup.policy'],
  'topics delete': ["moldau topics delete 'test-*'"],
  'topics add-partitions': ['moldau topics add-partitions orders -n 12'],
  'topics delete-records': ['moldau topics delete-records orders --partition 0 --before 1000'],
  'topics empty': ['moldau topics empty orders --yes'],
  'topics reassign': [
    'moldau topics reassign orders --to 1,2,3',
    'moldau topics reassign orders:3 --to 2,3',
    'moldau topics reassign',
  ],
  'topics elect-leaders': ['moldau topics elect-leaders --all', 'moldau topics elect-leaders orders:3'],
  'groups list': ['moldau groups list -o json'],
  'groups describe': ['moldau groups describe billing'],
  'groups lag': [
    'moldau groups lag billing --watch',
    'moldau groups lag billing --max 10000 || echo "lag too high"',
  ],
  'groups seek': [
    'moldau groups seek billing --to earliest --dry-run',
    'moldau groups seek billing --to -2h -t orders',
    'moldau groups export billing > offsets.csv; moldau groups seek billing --to file:offsets.csv',
  ],
  'groups delete': ['moldau groups delete billing'],
  'groups export': ['moldau groups export billing > offsets.csv'],
  'mirror create': [
    "moldau mirror create old --from kafka.example:9092 --topics 'orders.*'",
    'moldau mirror create primary --from-profile primary --standby',
  ],
  'mirror update': ['moldau mirror update old --rate-limit 200MB'],
  'mirror status': ['moldau mirror status', 'moldau mirror status old --partitions'],
  'mirror promote': ['moldau mirror promote old --dry-run', "moldau mirror promote old --topics 'orders.*'"],
  'mirror failover': ['moldau mirror failover primary --dry-run'],
  'mirror switch': ['moldau mirror switch standby'],
  'mirror failback': ['moldau mirror failback standby --from host-2:9092 --save divergent.jsonl'],
  'mirror delete': ['moldau mirror delete old'],
  'mirror delete-copy': ['moldau mirror delete-copy standby orders'],
  'queues list': ['moldau queues list', 'moldau queues list mailers -o json'],
  'queues redrive': ['moldau queues redrive mailers --to mails'],
  'schedules list': ['moldau schedules list', 'moldau schedules list mails -n 100 -o json'],
  'schedules cancel': ['moldau schedules cancel mails reminder-42'],
  'schedules deliver': ['moldau schedules deliver mails reminder-42'],
  scheduler: ["moldau scheduler -b kafka.example:9092 mails '_retries.*'"],
  'streams describe': ['moldau streams describe shop-stats', 'moldau streams describe shop-stats --mermaid'],
  'streams reset': ['moldau streams reset shop-stats --dry-run', 'moldau streams reset shop-stats --yes'],
  'schemas list': [
    'moldau schemas list',
    "moldau schemas list 'orders-*' -r https://registry.example -o json",
  ],
  'schemas versions': ['moldau schemas versions orders-value'],
  'schemas get': [
    'moldau schemas get orders-value',
    'moldau schemas get orders-value@2 > order.avsc',
    'moldau schemas get id:7 -o json',
  ],
  'schemas register': [
    'moldau schemas register orders-value order.avsc',
    'moldau schemas register orders-value order.proto --reference shop/money.proto=money@2',
  ],
  'schemas check': [
    'moldau schemas check orders-value order.avsc',
    'moldau schemas check orders-value@1 order.avsc',
  ],
  'schemas diff': [
    'moldau schemas diff orders-value',
    'moldau schemas diff orders-value@1 orders-value@3',
    'moldau schemas diff orders-value order.avsc --exit-code',
  ],
  'schemas delete': [
    'moldau schemas delete orders-value@3',
    'moldau schemas delete orders-value --permanent',
  ],
  'schemas compatibility': [
    'moldau schemas compatibility orders-value',
    'moldau schemas compatibility orders-value --set full --policy lenient',
  ],
  'schemas types': [
    'moldau schemas types orders-value > src/order.ts',
    'moldau schemas types order.proto --reference shop/money.proto=./money.proto',
  ],
  'configs get': ['moldau configs get topic orders --all', 'moldau configs get broker 1 log.dirs'],
  'configs unset': ['moldau configs unset topic orders retention.ms'],
  'brokers list': ['moldau brokers list'],
  'brokers describe': ['moldau brokers describe 1'],
  'brokers log-dirs': ['moldau brokers log-dirs -o json'],
  'brokers quorum': ['moldau brokers quorum'],
  'registry serve': [
    'moldau registry serve -b kafka.example:9092',
    'moldau registry serve --profile prod --listen 0.0.0.0:8081 --login --super-user admin',
  ],
  'connect serve': [
    'moldau connect serve --allow-path /srv/archive --brokers kafka.example:9092',
    'moldau connect serve --listen 0.0.0.0:8083 --advertised worker-1.example:8083 ' +
      '--rest-credentials-file rest.txt',
  ],
  'connect apply': ['moldau connect apply shop.yaml'],
  'connect status': ['moldau connect status', 'moldau connect status archive -o json'],
  'connect pause': ['moldau connect pause archive'],
  'connect resume': ['moldau connect resume archive'],
  'connect stop': ['moldau connect stop archive'],
  'connect reset': ['moldau connect reset warehouse'],
  'connect restart': ['moldau connect restart archive'],
  'connect delete': ['moldau connect delete archive'],
  'cluster status': ['moldau cluster status --cluster postgres://moldau@db.example/moldau -o json'],
  'cluster decommission': ['moldau cluster decommission 3 --cluster postgres://moldau@db.example/moldau'],
  'cluster repair': ['moldau cluster repair orders 3', 'moldau cluster repair orders 3 --accept-data-loss'],
  'cluster verify': ['moldau cluster verify --cluster postgres://db/restored --bucket s3://records'],
  'cluster identity': ['moldau cluster identity --cluster postgres://db/moldau'],
  'cluster takeover': ['moldau cluster takeover --cluster postgres://db/restored --bucket s3://records'],
  'transactions list': ['moldau transactions list --hanging'],
  'transactions describe': ['moldau transactions describe payments-1'],
  'transactions abort': [
    'moldau transactions abort payments-1',
    'moldau transactions abort orders 3 --start 1042',
  ],
  'quotas list': ['moldau quotas list'],
  'acls list': ['moldau acls list --principal User:alice'],
  'acls remove': [
    'moldau acls remove alice may read topic orders',
    'moldau acls remove --principal User:alice',
  ],
  'acls explain': ['moldau acls explain --user alice --topic orders', 'moldau acls explain --topic orders'],
  'users list': ['moldau users list'],
  'users set': [
    'moldau users set alice',
    'moldau users set alice --generate',
    'moldau users set alice --password-env ALICE_PASSWORD',
  ],
  'users remove': ['moldau users remove alice'],
  'tokens list': ['moldau tokens list'],
  'tokens create': ['moldau tokens create --renewer scheduler --max-lifetime 2d'],
  'tokens renew': ['moldau tokens renew 3qA1xkSTRoOd0kQ1vUfWZA --for 12h'],
  'tokens expire': ['moldau tokens expire 3qA1xkSTRoOd0kQ1vUfWZA'],
  'certificates show': ['moldau certificates show --data /var/lib/moldau'],
  'certificates renew': ['moldau certificates renew --host kafka.example'],
  'certificates rotate-ca': ['moldau certificates rotate-ca prepare --data /var/lib/moldau'],
  'certificates client': ['moldau certificates client billing'],
  doctor: [
    'moldau doctor --brokers kafka.example:9093 --tls',
    'moldau doctor --data ./data --repair orders-0 --accept-data-loss',
  ],
  trace: [
    'moldau trace --listen localhost:9999 --brokers localhost:9092',
    'moldau trace --listen localhost:9999 --api produce --api fetch --errors',
  ],
  migrate: [
    'moldau migrate --from ./data --to postgres://moldau@db.example/moldau --bucket s3://records',
    'moldau migrate --from postgres://moldau@db.example/moldau --bucket s3://records --to ./data',
  ],
  restore: [
    'moldau restore s3://backups/shop --data ./data --takeover',
    'moldau restore /mnt/backups/shop --data ./data --at 2027-01-05T09:30Z',
  ],
  'bench produce': ['moldau bench produce -n 1000000 -s 1kB'],
  'bench consume': ['moldau bench consume moldau-bench -n 1000000'],
  'bench e2e': ['moldau bench e2e -n 1000 -s 100'],
  'profile list': ['moldau profile list'],
  'profile show': ['moldau profile show prod'],
  'profile use': ['moldau profile use prod'],
  'profile remove': ['moldau profile remove prod'],
  adopt: ['moldau adopt --from /var/lib/kafka/data --data ./data --dry-run'],
  'dump-log': [
    'moldau dump-log data/logs/orders-0/00000000000000000000.log --print-data-log',
    'moldau dump-log --offsets-decoder /var/lib/kafka/data/__consumer_offsets-7/00000000000000000000.log',
  ],
  'kafka-tool': ['moldau kafka-tool kafka-topics.sh --bootstrap-server localhost:9092 --list'],
  completion: [
    'source <(moldau completion bash)',
    'moldau completion fish > ~/.config/fish/completions/moldau.fish',
  ],
};

/** Formats a command's examples for the end of its help. Returns undefined if it has none. */
export function formatExamples(name: string): string | undefined {
  const examples = EXAMPLES[name];
  if (examples === undefined) return undefined;
  return `\nExample${examples.length === 1 ? '' : 's'}:\n${examples.map((each) => `  ${each}`).join('\n')}`;
}
