// The command blocks of docs/operations/three-machines.md. The suite fails unless it runs all of them.
import { findBlock } from '../../../operations/procedures/blocks.ts';

const PAGE = 'three-machines.md';

export const RECIPE = {
  stopDefaults: findBlock(`${PAGE}#installing-the-packages systemctl disable`),
  createSecrets: findBlock(`${PAGE}#creating-the-secrets`),
  startPostgres: findBlock(`${PAGE}#starting-postgresql envsubst`),
  listServers: findBlock(`${PAGE}#starting-postgresql patronictl`),
  installUnit: findBlock(`${PAGE}#starting-the-brokers systemd-sysusers`),
  startFirstBroker: findBlock(`${PAGE}#starting-the-brokers moldau health`),
  startOtherBroker: findBlock(`${PAGE}#starting-the-brokers chown`),
  status: findBlock(`${PAGE}#starting-the-brokers cluster status`),
  switchOver: findBlock(`${PAGE}#maintaining-a-machine switchover`),
  copyPrimary: findBlock(`${PAGE}#maintaining-a-machine reinit`),
};

export const RECIPE_PACKAGES = findBlock(`${PAGE}#installing-the-packages apt-get`).text.split(' ').slice(2);
