// Providers, admission rules, roles, API tokens and the two-person rule.

import type { Locator } from '@playwright/test';
import type { Cluster } from './support/cluster';
import { inspect } from './support/looks';
import { FIELD, PROVIDER } from './support/site';
import { expect, needs, test } from './support/test';
import { User, signInAtProvider } from './support/user';

async function newAuthority(cluster: Cluster): Promise<string> {
  const { stdout } = await cluster.shell(
    'openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout authority.key -subj /CN=Acme -days 365 | tee authority.pem',
  );
  return stdout;
}

function samlMetadata(certificate: string, url: string): string {
  return `<EntityDescriptor xmlns="urn:oasis:names:tc:SAML:2.0:metadata" entityID="urn:example:provider">
    <IDPSSODescriptor protocolSupportEnumeration="urn:oasis:names:tc:SAML:2.0:protocol">
      <KeyDescriptor use="signing"><KeyInfo xmlns="http://www.w3.org/2000/09/xmldsig#"><X509Data>
        <X509Certificate>${certificate.replace(/-----.*|\n/g, '')}</X509Certificate>
      </X509Data></KeyInfo></KeyDescriptor>
      <SingleSignOnService Binding="urn:oasis:names:tc:SAML:2.0:bindings:HTTP-POST" Location="${url}"/>
    </IDPSSODescriptor>
  </EntityDescriptor>`;
}

test('providers and admission rules can be created and tested', async ({ user, site }) => {
  needs(PROVIDER, 'an OpenID provider');
  await user.enter(site, '/orgs/acme/idps');
  await user.act('New provider', {
    ID: 'staff',
    'Used for': 'devices',
    'Issuer URL': site.issuer,
    'Client ID': 'gateway',
    'Client secret': 'provider-client-secret',
  });
  await user.click('Check');
  await user.sees('Provider check passed');
  await user.act('Edit…', { 'Name on the sign-in page': 'Acme staff' });
  await user.sees('Acme staff');
  await user.click(user.link('Admission rules'));
  await user.act('New rule', { Label: 'Pilots', Claim: 'groups', Value: 'pilots' });
  await user.act('Edit…', { Tier: 'Edge' });
  await user.sees('allow as edge');
  await user.fill('Formation', 'field');
  await user.fill('Credential', '{"groups": ["pilots"]}');
  await user.click('Check');
  await user.sees(/^Admitted\.$/);
});

test('signing out continues at a provider that is set up for it', async ({ user, site, page }) => {
  needs(PROVIDER, 'an OpenID provider');
  const org = await site.organization();
  await user.enter(site, `/orgs/${org}/idps`);
  await user.act('New provider', {
    ID: 'staff',
    'Issuer URL': site.issuer,
    'Client ID': 'gateway',
    'Client secret': 'provider-client-secret',
  });
  await user.click('Edit…');
  await user.dialog.getByText('More settings').click();
  await user.field('Also sign out of the provider').check();
  await user.submit();
  await user.click('Check');
  await user.sees('Provider check passed with warnings');

  await page.context().clearCookies();
  await page.goto(`${site.url}/session/login/${org}:staff?return_to=/_/session`);
  await signInAtProvider(page, 'bob');
  await page.route(`${site.issuer}/session/end?*`, (route) => route.fulfill({ body: 'Signed out' }));
  await user.click('Sign out');
  await expect(page).toHaveURL(/\/session\/end\?.*id_token_hint=/);
});

test('a viewer sees which actions are denied, and why', async ({ user, site, page }) => {
  await user.enter(site, '/access/tokens');
  await user.act('New API token', { Name: 'dashboard', Organization: 'acme' });
  await user.click('I have saved it');
  await user.act(user.row('dashboard').getByText('Rotate…'));
  const token = await user.dialog.locator('pre').innerText();
  await user.click('I have saved it');
  await user.click(user.link(/^Your session/));
  await user.click('Sign out');
  await user.fill(/API token/, token);
  await user.click('Sign in');
  await user.click(user.link('Organizations'));
  await user.jump(FIELD);
  await user.button('Suspend').press('Enter');
  await user.sees(/Requires the formation:update permission/);
  await expect(page.getByRole('link', { name: /^(Cluster|Access|Documents|Map)$/ })).toHaveCount(0);
  await user.jump(`${FIELD}/documents`);
  await user.sees(/document:read.*document-reader/);
});

test('a SAML provider is created from its metadata, disabled and deleted', async ({ page, user, site }) => {
  const org = await site.organization();
  await user.enter(site, `/orgs/${org}/idps`);
  await user.click('New provider');
  await user.fillAll({ ID: 'staff', Kind: 'saml' });
  await user.fill(/metadata \(XML/, 'not metadata');
  await user.click('Create');
  await expect(user.field(/metadata \(XML/)).toHaveAttribute('aria-invalid', 'true');
  await user.fill(/metadata \(XML/, samlMetadata(await newAuthority(site), `${site.webhook}/sso`));
  await user.submit();
  await user.sees('URL for metadata');
  await user.click('Check');
  await user.sees('Provider check passed');

  // The page of the HTTP-POST binding submits itself, which its content security policy has to allow.
  const tab = await page.context().newPage();
  const posted = tab.waitForRequest(`${site.webhook}/sso`);
  await tab.goto(new URL(`/session/login/${org}:staff`, page.url()).href, { waitUntil: 'commit' });
  expect((await posted).postData()).toContain('SAMLRequest=');
  await tab.close();

  await user.click('Edit…');
  await user.fill('Name on the sign-in page', 'Staff portal');
  await inspect(user, 'saml-provider');
  await user.submit();
  await user.act('Disable…');
  await expect(user.row('Staff portal')).toContainText('disabled');
  await user.act('Delete…', { 'Type staff to confirm': 'staff' });
  await user.sees('No providers yet');
});

test('a certificate provider keeps its settings after an edit, and its CLI commands work', async ({
  user,
  site,
}) => {
  const providers = `/orgs/${await site.organization()}/idps`;
  await user.enter(site, providers);
  await user.click('New provider');
  await user.fillAll({
    ID: 'cards',
    Kind: 'certificate',
    'Used for': 'devices',
    'Trusted CA certificates (PEM)': await newAuthority(site),
    'Name source': 'edipi',
  });
  await user.click(user.dialog.getByText('More settings'));
  await inspect(user, 'certificate-provider');
  await user.fillAll({ 'Offline grace period': '2 h', Names: '1234567890: ann@example.com' });
  await user.submit();
  await user.act('Edit…', { 'Revocation check': 'off' });
  expect(await site.api('GET', `${providers}/cards`)).toMatchObject({
    name_from: 'edipi',
    revocation: 'off',
    offline_grace_ms: 7_200_000,
    names: { '1234567890': 'ann@example.com' },
  });
  const { stdout: crl } = await site.shell(
    "printf '[ca]\\ndatabase=/dev/null\\n' > ca.cnf && openssl ca -config ca.cnf -name ca -gencrl -md sha256 -crldays 1 -keyfile authority.key -cert authority.pem",
  );
  const [chooser] = await Promise.all([user.page.waitForEvent('filechooser'), user.click('Import CRL…')]);
  await chooser.setFiles({ name: 'acme.crl', mimeType: 'application/pkix-crl', buffer: Buffer.from(crl) });
  await user.sees('Imported acme.crl.');
  await user.actByCommand(site, user.page.getByRole('button', { name: 'Delete CRL…' }).first());
  await user.actByCommand(site, 'Disable…');
  await expect(user.row('cards')).toContainText('disabled');
  await user.actByCommand(site, 'Delete…');
  await user.sees('No providers yet');
});

for (const way of ['button', 'command line'])
  test(`roles, API tokens and rules are created and removed with each dialog's ${way}`, async ({
    user,
    site,
  }) => {
    const act = (opener: Locator | string, values = {}) =>
      way === 'button' ? user.act(opener, values) : user.actByCommand(site, opener, values);
    const org = await site.organization();
    await user.enter(site, `/access?org_id=${org}`);
    // The field becomes a dropdown only after the providers have loaded.
    await user.click('Grant…');
    await expect(user.field('Identity provider')).toHaveValue('sso');
    await user.click('Cancel');
    await act('Grant…', { Name: 'night shift', 'Subject type': 'group', Role: 'org-operator' });
    await expect(user.row('night shift')).toContainText(/group, sso.*org-operator/);
    await act('Revoke…', { Reason: "it's over" });
    await user.sees('No roles granted');
    expect(await site.api('GET', `/orgs/${org}/audit?text=it's over`)).toHaveLength(1);

    await user.click(user.link('API tokens'));
    await act('New API token', {
      Name: 'deploy',
      'Valid for': '20 d 12 h',
      'Allowed networks': '10.0.0.0/8, 127.0.0.0/8',
    });
    if (way === 'button') await user.click('I have saved it');
    await expect(user.row('deploy')).toContainText(/10.0.0.0\/8, 127.0.0.0\/8.*in 20 d/);
    await act('Rotate…');
    if (way === 'button') await user.click('I have saved it');
    await act('Revoke…');
    await user.sees('No API tokens yet');

    await user.jump(`/orgs/${org}/policy-rules`);
    await act('New rule', {
      Label: 'Pilots',
      Claim: 'groups',
      Value: 'pilots',
      Tier: 'Edge',
      'May relay': 'on',
      'May enroll others': 'on',
    });
    await user.sees('allow as edge; may relay, enroll others');
    await act('Edit…', { Effect: 'deny' });
    await expect(user.row('Pilots')).toContainText(/pilots.*deny/);
    await act('Delete…');
    await user.sees('No rules yet');
  });

test('the two-person rule blocks an action until a second person approves it', async ({
  user,
  site,
  browser,
}) => {
  needs(PROVIDER, 'an OpenID provider');
  const org = await site.organization();
  const deleteIt = async () => {
    await user.click(user.link('Formations'));
    await user.act('Delete…', { [`Type ${org} to confirm`]: org });
  };
  await user.enter(site, `/orgs/${org}/approvals`);
  await user.act('Enable…');
  await user.act('Disable…');
  await user.actByCommand(site, user.field('Reason'), { Reason: 'too slow' });
  await user.click('Withdraw');
  await user.sees('No approval requests');
  await user.click(user.link('Formations'));
  await user.act('Set retention…', { 'Max age': '30 d', [`Type ${org} to confirm`]: org });
  await user.actByCommand(site, user.field('Reason'), { Reason: 'disk usage' });
  await user.click(user.link('Approvals'));
  await expect(user.row('disk usage')).toContainText('limit history to 30 days');
  await user.click('Withdraw');
  await user.sees('No approval requests');
  await user.enter(site, `/access?org_id=${org}`);
  await user.click('Grant…');
  await expect(user.field('Identity provider')).toHaveValue('sso');
  await user.click('Cancel');
  await user.act('Grant…', { Name: "o'neil", Role: 'org-admin' });
  await user.actByCommand(site, user.field('Reason'), { Reason: 'new colleague' });
  await user.click('Grant…');
  await expect(user.field('Name')).toHaveValue("o'neil");
  await user.click('Cancel');
  await user.jump(`/orgs/${org}/approvals`);
  await expect(user.row('new colleague')).toContainText(`grant org-admin in ${org} to the user "o'neil"`);
  await user.click('Withdraw');
  await user.sees('No approval requests');
  await deleteIt();
  await user.sees('A second person must approve');
  await user.fill('Reason', 'contract ended');
  await user.submit();
  await expect(user.row('contract ended')).toContainText('pending');
  await expect(user.button('Approve…')).toHaveCount(0);

  const ann = new User(await browser.newPage());
  await ann.enterAs('ann', site, `/orgs/${org}/approvals`);
  await inspect(ann, 'approval');
  await ann.click('Deny');
  await expect(user.row('contract ended')).toContainText(/denied by .*ann@example.com/);
  await deleteIt();
  await user.fill('Reason', 'contract really ended');
  await user.submit();
  await ann.click(ann.link(/^Inbox/));
  await expect(ann.row('contract really ended')).toContainText(org);
  await ann.click(ann.link(/^Overview/));
  await ann.sees(`needs an approval in ${org}`);
  await ann.act('Approve…');
  await ann.page.close();
  await user.sees(/approved by .*ann@example.com/);
  await deleteIt();
  await user.sees(`Deleted ${org}`);
});

test('SCIM is enabled and disabled, and a user is offboarded', async ({ user, site }) => {
  const org = await site.organization();
  await user.enter(site, `/orgs/${org}/idps`);
  await user.act('New provider', {
    ID: 'staff',
    'Issuer URL': 'https://127.0.0.1:9',
    'Client ID': 'gateway',
  });
  await user.act('Enable SCIM…');
  await expect(user.dialog.locator('pre')).toContainText('peatscim_');
  await user.click('I have saved it');
  await user.sees(new RegExp(`/scim/v2/${org}:staff`));
  await user.act('Disable SCIM…');
  await expect(user.button('Enable SCIM…')).toBeVisible();
  await user.jump(`/access/sessions?org_id=${org}`);
  await user.act('Offboard…', { Name: 'sub:1234', 'Identity provider': `${org}:staff` });
  await user.sees(/Offboarded sub:1234/);

  // Nothing listens at the issuer's port.
  await user.enter(site);
  await user.sees(/of the organizations' providers \(unreachable\)/);
  await site.api('DELETE', `/orgs/${org}/idps/staff`);
});
