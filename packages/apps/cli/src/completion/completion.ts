// `moldau completion bash|zsh|fish`: prints a completion script. The script calls the CLI for candidates, so
// it never goes out of date.
//
//   shell ──TAB──> moldau completion --words -- topics de ──> describe, delete ──> shell

import { Option, type Command } from 'commander';
import { usageFailure } from '../command/command-failure.ts';
import type { CommandTable } from '../command/program.ts';

const SCRIPTS: Readonly<Record<string, string>> = {
  bash: `# bash completion of moldau: add this to ~/.bashrc:  source <(moldau completion bash)
_moldau() {
  local IFS=$'\\n'
  COMPREPLY=($(moldau completion --words -- "\${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null | cut -f1))
}
complete -o default -F _moldau moldau
`,
  zsh: `#compdef moldau
# zsh completion of moldau: add this to ~/.zshrc:  source <(moldau completion zsh)
_moldau() {
  local -a found
  local word summary
  while IFS=$'\\t' read -r word summary; do
    found+=("\${word//:/\\\\:}\${summary:+:$summary}")
  done < <(moldau completion --words -- "\${(@)words[2,CURRENT]}" 2>/dev/null)
  if (( \${#found} )); then _describe moldau found; else _files; fi
}
(( $+functions[compdef] )) || { autoload -U compinit && compinit }
compdef _moldau moldau
`,
  fish: `# fish completion of moldau: put this into ~/.config/fish/completions/moldau.fish
function __moldau_complete
  set -l words (commandline -opc) (commandline -ct)
  set -l found (moldau completion --words -- $words[2..-1] 2>/dev/null)
  if set -q found[1]; printf '%s\\n' $found; else; __fish_complete_path (commandline -ct); end
end
complete -c moldau -f -a '(__moldau_complete)'
`,
};

export function addCompletion(parent: Command, table: CommandTable): void {
  parent
    .command('completion')
    .description(
      'Print a script that completes commands, options, topics, groups and subjects. Usage: source <(moldau ' +
        'completion bash)',
    )
    .argument('[words...]', 'bash, zsh or fish')
    .addOption(new Option('--words', 'print completion candidates (used by the scripts)').hideHelp())
    .action(async (words: string[], options: { words?: boolean }) => {
      if (options.words === true) {
        const { getCompletions } = await import('./completions.ts');
        for (const { word, summary } of await getCompletions(table, words))
          process.stdout.write(`${word}\t${summary}\n`);
        return;
      }
      const script = SCRIPTS[words[0] ?? ''];
      if (script === undefined) {
        const { reportFailure } = await import('../command/client-command.ts');
        const { detectTerminal } = await import('../output/terminal.ts');
        const { stdout, stderr, stdin, env: environment } = process;
        const failure = usageFailure('Specify a shell: bash, zsh or fish.');
        process.exitCode = reportFailure(
          failure,
          detectTerminal({ stdout, stderr, stdin, environment }, true),
          {},
        );
        return;
      }
      process.stdout.write(script);
    });
}
