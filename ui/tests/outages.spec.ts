// While a node or the quorum is missing, no page claims to know the present.

import { eventually } from './support/cluster';
import { fleetWithPages, turnTo } from './support/everyPage';
import { expect, test } from './support/test';

const HAWK = { callsign: 'Hawk', lat: 48.1, lon: 11.6 };
/** A line or a table's cell that describes the present. */
const CLAIM =
  /^(now|live|leader|connected( since| directly)?|running|last notification delivered|complete|catching up.*)$|\d connected/i;

test('with a node down and without a quorum, every page says what it does not know', async ({
  user,
  spare,
  page,
}) => {
  const { paths } = await fleetWithPages(spare, HAWK, 3);
  const leader = await spare.leader();
  const [first, second] = spare.nodes.filter(({ name }) => name !== leader);
  spare.balancer.ports = spare.nodes.filter(({ name }) => name === leader).map(({ port }) => port);
  await user.enter(spare);

  await spare.kill((node) => node === first);
  await user.sees(`${first.name} is down`);
  for (const path of paths) {
    await turnTo(page, path);
    await expect(page.getByRole('alert'), path).toHaveText([]);
    await expect(user.row(first.name).filter({ hasText: /\b(never|now|safe to stop)\b/ }), path).toHaveText(
      [],
    );
  }

  await turnTo(page, `/cluster/members/${first.name}`);
  await expect(user.button('Make leader')).toHaveAttribute('aria-disabled', 'true');

  await spare.kill((node) => node === second);
  await user.sees('The cluster has no quorum.');
  await eventually(async () => expect((await spare.api('GET', '/health')).leaderless).toBe(true));
  for (const path of paths.filter((path) => !path.startsWith('/help'))) {
    await turnTo(page, path);
    // A chart's axis ends with "now".
    const texts = await page
      .locator('main :is(td, dd, p, span, strong, a, dt):not(th *, figure *)')
      .allInnerTexts();
    expect
      .soft(
        texts.map((text) => text.trim()).filter((text) => CLAIM.test(text)),
        path,
      )
      .toEqual([]);
    const controls = page.locator('main :is(a[download], button:not([aria-disabled=true]))');
    const labels = await controls.allInnerTexts();
    expect
      .soft(
        labels.filter((label) => /…$|^(Export|Track|New|Revoke|Verify)|^Sign /.test(label)),
        path,
      )
      .toEqual([]);
  }
});
