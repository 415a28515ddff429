// Collects the problems of a run. Repeats of the same kind are counted and printed as one line.

export class Findings {
  readonly #counts = new Map<string, { count: number; detail: string }>();

  /** Adds a finding. Only the first `detail` of each `kind` is kept. */
  add(kind: string, detail = ''): void {
    const known = this.#counts.get(kind);
    if (known === undefined) this.#counts.set(kind, { count: 1, detail });
    else known.count += 1;
  }

  lines(): string[] {
    return Array.from(this.#counts, ([kind, { count, detail }]) => `${kind} (${count} times): ${detail}`);
  }
}
