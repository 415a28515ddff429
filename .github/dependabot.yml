# The workflows name each action by its commit, because a tag can be moved. Dependabot proposes the updates.
version: 2
updates:
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ['*']
