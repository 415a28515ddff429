// Creates the software bill of materials (SBOM) of a release archive, in CycloneDX's JSON format.
//
// Invariants:
// - The SBOM lists Node.js, each package in lib/node_modules, and each package that is bundled into lib/dist.
// - The SBOM has no timestamp and no random serial number, so that the build is reproducible.
import { createHash } from 'node:crypto';
import { Contrib, Enums, Models, Serialize, Spec } from '@cyclonedx/cyclonedx-library';
import { PackageURL } from 'packageurl-js';

/** The fields of a package.json that this module reads itself. CycloneDX's builder reads more. */
export interface PackageManifest {
  readonly name: string;
  readonly version: string;
  readonly gitHead?: string;
}

export interface ArchiveContents {
  readonly cli: PackageManifest;
  readonly platform: string;
  readonly node: { readonly version: string; readonly binary: Uint8Array };
  readonly installed: readonly PackageManifest[];
  readonly bundled: readonly PackageManifest[];
}

/** Returns the SBOM as JSON text. */
export function createSbom({ cli, platform, node, installed, bundled }: ArchiveContents): string {
  const application = createNpmComponent(cli, Enums.ComponentType.Application);
  application.properties.add(new Models.Property('moldau:platform', platform));
  if (cli.gitHead !== undefined)
    application.properties.add(new Models.Property('moldau:commit', cli.gitHead));

  // A package can be both installed and bundled. It is then one component with two locations.
  const libraries = new Map<string, Models.Component>();
  for (const [location, manifests] of Object.entries({ 'lib/node_modules': installed, 'lib/dist': bundled }))
    for (const manifest of manifests) {
      const id = `${manifest.name}@${manifest.version}`;
      const component = libraries.get(id) ?? createNpmComponent(manifest, Enums.ComponentType.Library);
      component.properties.add(new Models.Property('moldau:location', location));
      libraries.set(id, component);
    }

  const bom = new Models.Bom();
  bom.metadata.component = application;
  for (const component of [createNodeComponent(node), ...libraries.values()]) {
    bom.components.add(component);
    application.dependencies.add(component.bomRef);
  }
  const serializer = new Serialize.JsonSerializer(new Serialize.JSON.Normalize.Factory(Spec.Spec1dot6));
  return `${serializer.serialize(bom, { sortLists: true, space: 2 })}\n`;
}

/** npm requires the `license` field to be an SPDX expression. Accept the form that has an operator. */
function validateLicenseExpression(text: string): void {
  if (!/ (?:AND|OR|WITH) /.test(text)) throw new Error(`"${text}" is not a compound license expression`);
}

const builder = new Contrib.FromNodePackageJson.Builders.ComponentBuilder(
  new Contrib.FromNodePackageJson.Factories.ExternalReferenceFactory(),
  new Contrib.License.Factories.LicenseFactory(validateLicenseExpression),
);

function createNpmComponent(manifest: PackageManifest, type: Enums.ComponentType): Models.Component {
  const component = builder.makeComponent(manifest, type)!;
  component.purl = new PackageURL('npm', component.group, component.name, component.version).toString();
  component.bomRef.value = component.purl;
  return component;
}

function createNodeComponent({ version, binary }: ArchiveContents['node']): Models.Component {
  const purl = new PackageURL('generic', undefined, 'node', version).toString();
  const component = new Models.Component(Enums.ComponentType.Application, 'node', {
    version,
    purl,
    bomRef: purl,
    // Vulnerability scanners identify Node.js by its CPE name.
    cpe: `cpe:2.3:a:nodejs:node.js:${version}:*:*:*:*:*:*:*`,
  });
  component.licenses.add(new Models.SpdxLicense('MIT'));
  component.hashes.set(Enums.HashAlgorithm['SHA-256'], createHash('sha256').update(binary).digest('hex'));
  return component;
}
