// The command lines of each recording in docs/reference/cli.md. record-command.ts runs them.

export const RECORDINGS: Readonly<Record<string, readonly string[]>> = {
  topics: [
    'moldau apply',
    'moldau topics list',
    'moldau topics describe orders',
    'moldau topics describe order',
  ],
  produce: [
    `printf 'o-1:{"total":12}\\no-2:{"total":40}\\no-1:{"total":15}\\n' | moldau produce orders -K : -v`,
    'seq 100000 | moldau produce orders -z zstd',
  ],
  consume: [
    'moldau consume orders --from earliest -n 3 --filter key',
    "moldau consume orders --exit --filter 'json.total>12' -f '%k %{json:total} %{time}\\n'",
    'moldau consume orders --exit --filter key=o-2 -o json',
  ],
  schemas: [
    'moldau schemas register payments-value payment.avsc',
    'moldau schemas check payments-value payment-v2.avsc',
    'moldau schemas diff payments-value payment-v2.avsc',
    'moldau schemas compatibility payments-value --set forward',
    'moldau schemas register payments-value payment-v2.avsc',
    'moldau schemas list',
    'moldau schemas versions payments-value',
    'moldau schemas get payments-value@1',
    'moldau schemas types payments-value',
    `echo '{"id":9007199254740993,"currency":"EUR"}' | moldau produce payments --schema payments-value`,
    `echo '{"id":"p-2","currency":"EUR"}' | moldau produce payments --schema payments-value`,
    'moldau consume payments --exit --decode',
    'moldau schemas delete payments-value@2 --yes',
  ],
  groups: [
    'moldau consume orders -g billing --from earliest -n 60000 -f "" ; moldau groups lag billing --watch --rounds 2 --interval 500ms',
    'moldau groups seek billing --to earliest --dry-run',
  ],
  doctor: ['moldau doctor', 'moldau doctor --brokers localhost:1'],
};
