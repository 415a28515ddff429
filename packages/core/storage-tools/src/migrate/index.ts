// The entry point of `moldau migrate`.

export { migrate, type MigrateProgress, type MigrateReport, type MigrationEndpoint } from './migrate.ts';
