// The API reference, which the page renders from the gateway's own OpenAPI document.

import { inspect } from './support/looks';
import { expect, test } from './support/test';

test('the API reference finds an operation by a field, and shows nested types', async ({
  user,
  site,
  page,
}) => {
  await user.enter(site, '/help');
  await user.click(user.link('API reference'));
  await user.sees(/^(\d{3,}) of \1 operations$/);

  await user.fill('Path, summary or field', 'POST attempts_max');
  await page.waitForURL(/q=POST/);
  await expect(user.button(/^GET/)).toHaveCount(0);
  await user.click(user.button(/^POST \/orgs\/\{org_id\}\/sinks /));
  await user.sees('application/json: SinkBody');
  await page.getByText('Contents of sink_type').first().click();
  await page.getByText('Contents of Kafka').click();
  await expect(page.getByText('topic', { exact: true })).toBeVisible();
  await inspect(user, 'api-reference');

  await page.goto(`${site.url}/_/help/api?open=create_token`);
  await expect(page.getByRole('button', { expanded: true, name: /^POST/ })).toBeInViewport();
  await user.fill('Path, summary or field', '<no such thing>');
  await user.sees('No operation matches');
});
