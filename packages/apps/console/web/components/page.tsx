// The layout of a view: its heading, tabs, sections and key figures.
import { Anchor, Breadcrumbs, Group, Paper, SimpleGrid, Stack, Tabs, Text, Title } from '@mantine/core';
import { useDocumentTitle } from '@mantine/hooks';
import type { ReactNode } from 'react';
import { Link, useLocation } from 'wouter';

interface PageProps {
  readonly title: string;
  /** The list that this page belongs to. */
  readonly parent?: { readonly title: string; readonly href: string };
  readonly description?: ReactNode;
  /** Shown next to the title, such as a state badge. */
  readonly badges?: ReactNode;
  readonly actions?: ReactNode;
  readonly children: ReactNode;
}

export function Page({ title, parent, description, badges, actions, children }: PageProps) {
  useDocumentTitle(`${title} · Moldau`);
  return (
    <Stack gap="md">
      <Group justify="space-between" align="flex-end">
        <Stack gap={4} miw={0} flex="1 1 280px">
          {parent && (
            <Breadcrumbs>
              <Anchor component={Link} href={parent.href} size="sm">
                ← {parent.title}
              </Anchor>
            </Breadcrumbs>
          )}
          <Group gap="sm">
            <Title order={1} className="name">
              {title}
            </Title>
            {badges}
          </Group>
          {description && (
            <Text c="dimmed" size="sm" component="div">
              {description}
            </Text>
          )}
        </Stack>
        {actions && <Group gap="xs">{actions}</Group>}
      </Group>
      {children}
    </Stack>
  );
}

interface PageTabsProps {
  /** The URL of the first tab. Each other tab appends its id as a path segment. */
  readonly base: string;
  /** The id of the current tab. An unknown id selects the first tab. */
  readonly current: string;
  readonly tabs: readonly { readonly id: string; readonly label: string; readonly content: ReactNode }[];
}

/** Tabs that each have their own URL. Only the current tab is rendered. */
export function PageTabs({ base, current, tabs }: PageTabsProps) {
  const [, navigate] = useLocation();
  const active = tabs.find(({ id }) => id === current) ?? tabs[0]!;
  return (
    <Tabs value={active.id} onChange={(id) => navigate(id === tabs[0]!.id ? base : `${base}/${id}`)}>
      <Tabs.List style={{ flexWrap: 'nowrap', overflowX: 'auto' }}>
        {tabs.map(({ id, label }) => (
          <Tabs.Tab key={id} value={id} fw={500} px={{ base: 'xs', sm: 'md' }}>
            {label}
          </Tabs.Tab>
        ))}
      </Tabs.List>
      {tabs.map(({ id, content }) => (
        <Tabs.Panel key={id} value={id} pt="md">
          {id === active.id && <Stack gap="md">{content}</Stack>}
        </Tabs.Panel>
      ))}
    </Tabs>
  );
}

interface SectionProps {
  readonly title: string;
  readonly description?: ReactNode;
  readonly actions?: ReactNode;
  /** Removes the padding around the content, for a table. */
  readonly flush?: boolean;
  readonly children: ReactNode;
}

/** A card with a heading. */
export function Section({ title, description, actions, flush = false, children }: SectionProps) {
  return (
    <Paper component="section" miw={0}>
      <Group justify="space-between" px="md" pt="md" pb="xs">
        <Stack gap={2} flex="1 1 200px">
          <Title order={2}>{title}</Title>
          {description && (
            <Text c="dimmed" size="xs" component="div">
              {description}
            </Text>
          )}
        </Stack>
        {actions && <Group gap="xs">{actions}</Group>}
      </Group>
      <Stack gap="sm" px={flush ? 0 : 'md'} pb={flush ? 0 : 'md'}>
        {children}
      </Stack>
    </Paper>
  );
}

interface Stat {
  readonly label: string;
  readonly value: ReactNode;
  readonly detail?: ReactNode;
}

/** A row of key figures. */
export function Stats({ items }: { readonly items: readonly Stat[] }) {
  return (
    <SimpleGrid cols={{ base: 2, md: items.length }} spacing="sm">
      {items.map(({ label, value, detail }) => (
        <Paper key={label} px="md" py="sm">
          <Text c="dimmed" size="xs" fw={600}>
            {label}
          </Text>
          <Text fz={22} fw={650} component="div" style={{ fontVariantNumeric: 'tabular-nums' }}>
            {value}
          </Text>
          {detail && (
            <Text c="dimmed" size="xs" component="div">
              {detail}
            </Text>
          )}
        </Paper>
      ))}
    </SimpleGrid>
  );
}
