// The sign-in notice, the classification banner and the idle timeouts.

import { expect, test } from './support/test';

const BANNER = 'CUI//<b>NOFORN</b> & "more"';
const NOTICE = 'You are using a <i>monitored</i> system.\n\n- Use implies consent.';

test('a notice precedes the sign-in, and a banner stays visible on every page', async ({
  user,
  spare,
  page,
}) => {
  await spare.found(1);
  await user.enter(spare, '/cluster');
  const banner = page.getByRole('region', { name: 'Classification' });
  await expect(banner).toBeHidden();
  await user.act('Edit security settings…', {
    'Idle timeout': '15 min',
    'Idle timeout of administrators': '10 min',
    'Sign-in notice': NOTICE,
    Banner: BANNER,
    'Banner color': '#fce83a',
    'Public URL': 'https://gateway.example.com',
    'Outbound list': '127.0.0.1\nacme=db.corp:5432',
  });
  await user.sees('10 minutes');
  await expect(banner).toHaveText(BANNER);
  await expect(banner).toHaveCSS('background-color', 'rgb(252, 232, 58)');
  await expect(banner).toHaveCSS('color', 'rgb(0, 0, 0)');

  // On a phone, a dialog fills the window.
  await page.setViewportSize({ width: 390, height: 700 });
  await user.click('Edit security settings…');
  const { y, height } = (await banner.boundingBox())!;
  expect(y).toBe(0);
  expect((await user.dialog.boundingBox())!.y).toBe(height);
  await user.click('Cancel');

  await page.context().clearCookies();
  await page.goto(`${spare.url}/_/cluster`);
  await expect(banner).toHaveText(BANNER);
  await expect(page.getByRole('region', { name: 'Notice' })).toHaveText(NOTICE, { useInnerText: true });
  await expect(user.field('Admin token or API token')).toBeHidden();
  await user.fill('I have read and accept this notice', 'on');
  await user.fill('Admin token or API token', spare.token);

  await spare.api('PATCH', '/cluster/settings/security', { sign_in_notice: 'A newer notice.' });
  await user.click('Sign in');
  await user.sees('A newer notice.');
  await expect(user.field('I have read and accept this notice')).not.toBeChecked();
  await user.fill('I have read and accept this notice', 'on');
  await user.click('Sign in');

  await user.act('Edit security settings…', { Banner: '' });
  await expect(banner).toBeHidden();
  await user.sees('https://gateway.example.com');
  await user.sees('127.0.0.1, acme=db.corp:5432');
});
