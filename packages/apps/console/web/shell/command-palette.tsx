// The command palette: jumps to a section, topic or group, follows a key, and changes preferences.
import { Kbd, useMantineColorScheme } from '@mantine/core';
import { createSpotlight, Spotlight, type SpotlightActionData } from '@mantine/spotlight';
import { Languages, Layers, Route, Search, SunMoon, Users } from 'lucide-react';
import { useEffect, useState } from 'react';
import { useLocation } from 'wouter';
import type { ListPage } from '../../src/api/list.ts';
import { path, useApi, withQuery } from '../data/api.ts';
import { defineMessages, locale, switchLocale } from '../i18n/locale.ts';
import { SECTIONS } from './sections.ts';

const t = defineMessages({
  en: {
    placeholder: 'Search topics, groups and commands',
    keys: 'Keys',
    follow: (key: string) => `Follow the key ${key}`,
    sections: 'Go to',
    topics: 'Topics',
    groups: 'Groups',
    preferences: 'Preferences',
    theme: 'Switch theme',
    language: 'Switch language to 한국어',
  },
  ko: {
    placeholder: '토픽, 그룹, 명령 검색',
    keys: '키',
    follow: (key) => `키 추적: ${key}`,
    sections: '이동',
    topics: '토픽',
    groups: '그룹',
    preferences: '환경 설정',
    theme: '테마 전환',
    language: '언어를 English로 전환',
  },
});

const MAX_MATCHES = 6;

const [store, spotlight] = createSpotlight();

export default function CommandPalette({ close }: { readonly close: () => void }) {
  const [, navigate] = useLocation();
  const { toggleColorScheme } = useMantineColorScheme();
  const [search, setSearch] = useState('');
  useEffect(() => {
    spotlight.open();
  }, []);
  const useMatches = (section: string, Icon: typeof Layers) => {
    const options = { enabled: search !== '', interval: false } as const;
    const { data, isPending, isPlaceholderData } = useApi<ListPage<{ name: string }>>(
      `/${section}`,
      { search, pageSize: MAX_MATCHES },
      options,
    );
    const actions = (search === '' ? [] : (data?.items ?? [])).map(({ name }): SpotlightActionData => ({
      id: `${section}/${name}`,
      label: name,
      leftSection: <Icon size={17} />,
      onClick: () => navigate(path`/${section}/${name}`),
    }));
    return { actions, isLoading: isPending || isPlaceholderData };
  };
  const sections = SECTIONS.map(({ segment, title, icon: Icon, shortcut }) => ({
    id: `/${segment}`,
    label: title,
    leftSection: <Icon size={17} />,
    rightSection: <Kbd size="xs">g {shortcut}</Kbd>,
    onClick: () => navigate(`/${segment}`),
  }));
  const preferences = [
    { id: 'theme', label: t.theme, leftSection: <SunMoon size={17} />, onClick: toggleColorScheme },
    {
      id: 'language',
      label: t.language,
      leftSection: <Languages size={17} />,
      onClick: () => switchLocale(locale === 'en' ? 'ko' : 'en'),
    },
  ];
  const topicMatches = useMatches('topics', Layers);
  const groupMatches = useMatches('groups', Users);
  const key = search.trim();
  // If the key appeared before the names, it would take the selection from them.
  const offersKey = key !== '' && !topicMatches.isLoading && !groupMatches.isLoading;
  const follow = {
    id: 'follow',
    label: t.follow(key),
    leftSection: <Route size={17} />,
    onClick: () => navigate(withQuery('/timeline', { key })),
  };
  const groups = [
    { group: t.sections, actions: sections },
    { group: t.topics, actions: topicMatches.actions },
    { group: t.groups, actions: groupMatches.actions },
    { group: t.preferences, actions: preferences },
    { group: t.keys, actions: offersKey ? [follow] : [] },
  ];
  return (
    <Spotlight
      store={store}
      shortcut={null}
      onSpotlightClose={close}
      actions={groups.filter(({ actions }) => actions.length > 0)}
      query={search}
      onQueryChange={setSearch}
      overlayProps={{ backgroundOpacity: 0.5, blur: 0 }}
      scrollable
      maxHeight={480}
      attributes={{ content: { 'aria-label': t.placeholder } }}
      searchProps={{
        leftSection: <Search size={18} />,
        placeholder: t.placeholder,
        'aria-label': t.placeholder,
      }}
    />
  );
}
