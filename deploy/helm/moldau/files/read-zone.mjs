// The init container of a broker pod. It copies the broker's config file and adds the zone of the pod's node
// as `broker.rack`. Before Kubernetes 1.35, the downward API cannot expose a node's labels.
//
//   node read-zone.mjs SOURCE DESTINATION
import { readFileSync, writeFileSync } from 'node:fs';

const ZONE_LABEL = 'topology.kubernetes.io/zone';
const TIMEOUT_MS = 30_000;

const [source, destination] = process.argv.slice(2);
const { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port, NODE_NAME: node } = process.env;
const url = `https://${host.includes(':') ? `[${host}]` : host}:${port}/api/v1/nodes/${node}`;
const response = await fetch(url, {
  headers: { authorization: `Bearer ${readFileSync('/etc/moldau/kubernetes/token', 'utf8')}` },
  signal: AbortSignal.timeout(TIMEOUT_MS),
});
if (!response.ok)
  throw new Error(
    `Cannot read the zone: GET ${url} returned ${response.status}. Let the service account get nodes, or ` +
      'set cluster.zones.source to none.',
  );
const zone = (await response.json()).metadata.labels?.[ZONE_LABEL];
writeFileSync(destination, readFileSync(source, 'utf8') + (zone ? `\nbroker.rack=${zone}\n` : ''));
console.log(
  zone ? `The node ${node} is in the zone ${zone}.` : `The node ${node} has no label ${ZONE_LABEL}.`,
);
