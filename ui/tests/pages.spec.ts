// Checks every page, with and without data: no errors, no axe violations, no horizontal scrolling.

import { inspect } from './support/looks';
import { COAST, FIELD } from './support/site';
import { test } from './support/test';
import type { User } from './support/user';

async function visit(user: User, pages: Record<string, string>) {
  for (const [name, path] of Object.entries(pages)) {
    await user.jump(path);
    await user.page.waitForURL((url) => url.href.endsWith(path));
    await inspect(user, name);
  }
}

// Whether a page fits depends on its rows, which must not depend on the tests that ran before.
test.use({ siteGroup: 'pages' });
test.describe.configure({ timeout: 600_000 });

test('a new gateway without a token needs no sign-in, and guides the user through setup', async ({
  user,
  spare,
  page,
}) => {
  spare.settings = { PEAT_ADMIN_TOKEN: undefined, PEAT_BACKUP_DIR: undefined };
  await spare.found(1);
  await page.goto(`${spare.url}/_/`);
  await user.sees('Getting started');
  await inspect(user, 'empty-overview');
  await user.click(user.link('Map'));
  await user.sees('This page belongs to a formation');
  await inspect(user, 'no-formation');
  await user.click(user.link('Get started'));
  await user.act('New organization', { ID: 'acme' });
  await user.act('New formation', { ID: 'field' });
  await user.jump(`${FIELD}/tokens`);
  await user.act('New token');
  await user.sees('I have saved it');
  await inspect(user, 'secret');
  await user.click('I have saved it');
  await visit(user, {
    'empty-formation': FIELD,
    'empty-presence': `${FIELD}/devices`,
    'empty-query': `${FIELD}/query`,
    'empty-notifiers': '/orgs/acme/notifiers',
    'empty-inbox': '/inbox',
    'empty-backups': '/cluster/backups',
    'empty-access': '/access',
  });
  await user.click(user.link(/^Your session/));
  await user.sees('Authentication is disabled');
});

test('platform pages are accessible and fit the viewport', async ({ user, site, page }) => {
  await page.goto(`${site.url}/_/`);
  await user.sees('Sign in with');
  await inspect(user, 'sign-in');
  await user.enter(site, '/help');
  await inspect(user, 'help');
  await user.click(user.link(/^Your session/));
  await user.sees('Preferences');
  await inspect(user, 'session');
  await visit(user, {
    cluster: '/cluster',
    member: '/cluster/members/node-1',
    backups: '/cluster/backups',
    keys: '/cluster/keys',
    'cluster-audit': '/cluster/audit',
    organizations: '/orgs',
    access: '/access',
    'api-tokens': '/access/tokens',
    sessions: '/access/sessions',
    roles: '/access/roles',
    providers: '/access/idps?open=sso',
    check: '/access/check',
  });
  await user.click(user.button(/^Jump to/));
  await inspect(user, 'palette');
});

test('organization pages are accessible and fit the viewport', async ({ user, site }) => {
  await site.refusingSink('orders');
  await site.certify('drone-7');
  await site.apply('drone-12');
  const key = await site.apply('dr\u043ene-7');
  await user.enter(site);
  await user.sees('(acme) is failing');
  await inspect(user, 'overview');
  await visit(user, {
    inbox: `/inbox?open=acme/coast/${key}`,
    organization: '/orgs/acme',
    formation: FIELD,
    devices: `${COAST}/certificates?name=drone`,
    device: `${COAST}/certificates/drone-7`,
    'unseen-device': `${COAST}/devices/drone-7`,
    revocations: `${COAST}/revocations`,
    rotation: `${COAST}/rotation`,
    policies: `${COAST}/policies`,
    tokens: `${COAST}/tokens`,
    history: `${COAST}/history`,
    documents: `${FIELD}/documents`,
    document: `${FIELD}/documents/${site.document}`,
    changes: `${FIELD}/documents/${site.document}?tab=changes`,
    deliveries: `${FIELD}/documents/${site.document}?tab=deliveries`,
  });
});

test('sink, rule and log pages are accessible and fit the viewport', async ({ user, site }) => {
  const sink = await site.refusingSink('orders');
  await user.enter(site);
  await visit(user, {
    journal: '/orgs/acme/journal',
    rules: '/orgs/acme/policy-rules',
    approvals: '/orgs/acme/approvals',
    ingress: '/orgs/acme/ingress',
    audit: '/orgs/acme/audit?action=create_formation&open=2',
    refused: '/orgs/acme/audit/refused-devices',
    sink,
    'dead-letters': `${sink}/dead-letters`,
    attempts: `${sink}/attempts`,
    settings: `${sink}/settings`,
    sinks: '/orgs/acme/sinks',
  });
  await user.click('New sink');
  await inspect(user, 'new-sink');
});
