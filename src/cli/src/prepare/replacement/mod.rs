//! `prepare --replace-secrets`: replaces every secret of a prepared cluster that a former administrator may hold (ADR 0078).
//!
//! ```text
//!            ┌─ install ─┐         ┌─ install ─┐          ┌─ install, restart ─┐
//!   ──► Trust            └──► Switch           └──► Retire                     └──► rotate the key, back up, verify
//!                        clients confirmed
//! ```
//!
//! The directory records the step that it has. A run first checks that the nodes have loaded that step, and only then
//! writes the next, so it can be interrupted and repeated at any time.

mod checks;
mod finish;
mod steps;

use std::time::Duration;

use peat_gateway_host::clock::unix_ms;

use super::certificates::bundle_name;
use super::directory::{ADMIN_TOKEN, Directory, NODES, RECOVERY_FILE, Replacement, Step};
use super::publish::Target;
use super::{Arguments, derive, rejected, save};
use crate::pki::Purpose;
use crate::runtime::on_this_thread;
use crate::{Failure, confirm, output, wait};
use checks::Cluster;

const WAIT_SECS: u64 = 60;

/// Checks the directory's step, and prepares the next one.
pub(super) fn advance(
    arguments: &Arguments,
    target: &Target,
    directory: Directory,
) -> Result<(), Failure> {
    on_this_thread(advance_once(arguments, target, directory))?
}

async fn advance_once(
    arguments: &Arguments,
    target: &Target,
    mut directory: Directory,
) -> Result<(), Failure> {
    let cluster = Cluster::connect(&directory)?;
    let current = directory.manifest.replacement.map(|one| one.step);
    let limit = Duration::from_secs(arguments.wait.unwrap_or(WAIT_SECS));
    if let Err(failure) = wait::until(limit, async || cluster.find_unfinished().await).await {
        // The operator may be resuming someone else's work.
        current.map(|step| output::write(&instructions(step, &directory))).transpose()?;
        return Err(failure);
    }
    let mut arguments = arguments.clone();
    let step = match current {
        None => {
            cluster.check_key().await?;
            steps::trust(&mut directory)?;
            Step::Trust
        }
        Some(Step::Trust) => {
            confirm_clients(&arguments, &directory)?;
            steps::switch(&mut directory)?;
            Step::Switch
        }
        Some(Step::Switch) => {
            arguments.secrets.new_key = cluster.uses_local_key().await?;
            steps::retire(&mut directory)?;
            Step::Retire
        }
        Some(Step::Retire) => {
            // If this is the last output, the next run must repeat it, and not begin another replacement.
            output::write(&finish::run(&cluster).await?)?;
            steps::forget(&mut directory);
            return target.publish(&directory, || Ok(()));
        }
    };
    directory.manifest.replacement = Some(Replacement { step, prepared_at: unix_ms() });
    let next = derive(&arguments, target.path(), Some(&directory))?.directory;
    save(&next, Some(&directory), target)?;
    Ok(output::write(&instructions(step, &next))?)
}

/// Only the operator knows all clients, and those that lack the new CA would fail from the next step on.
fn confirm_clients(arguments: &Arguments, directory: &Directory) -> Result<(), Failure> {
    let bundle = directory.path.join(bundle_name(Purpose::Api));
    let question = format!("Do all clients of the API trust {}?", bundle.display());
    if !steps::replaces_ca(directory, Purpose::Api)
        || arguments.clients_trust_new_ca
        || confirm::offer(&question)?
    {
        return Ok(());
    }
    Err(rejected(format!(
        "the nodes have loaded step 1. Give all clients of the API {}, and run this again with --clients-trust-new-ca",
        bundle.display()
    )))
}

fn instructions(step: Step, directory: &Directory) -> String {
    let path = |name: &str| directory.path.join(name).display().to_string();
    let install = format!(
        "Copy each node's directory to it, and install it there:\n  scp -r {}/HOST HOST:prepared\n  \
         sudo sh prepared/install && rm -r prepared\n",
        path(NODES)
    );
    let text = match step {
        Step::Trust => {
            let mut text = format!(
                "Step 1 of 3: the nodes accept the new secrets beside the old ones.\n{install}\
                 Keep a copy of the new {} outside the site, and the old one until the end.\n",
                path(RECOVERY_FILE)
            );
            if steps::replaces_ca(directory, Purpose::Api) {
                text += &format!(
                    "Give {}, which has the old CA and the new one, to all browsers and programs that use the API.\n",
                    path(&bundle_name(Purpose::Api))
                );
            }
            text
        }
        Step::Switch => format!(
            "Step 2 of 3: the nodes present their new certificates.\n{install}\
             Give programs that use the admin token the first line of {}.\n",
            path(ADMIN_TOKEN)
        ),
        Step::Retire => format!(
            "Step 3 of 3: the nodes reject the old secrets.\n{install}\
             Restart the nodes one at a time, and wait for `peat-gateway cluster verify --voters {}` after each:\n  \
             sudo systemctl restart peat-gateway\n",
            directory.manifest.nodes.len()
        ),
    };
    format!(
        "{text}Then run: peat-gateway prepare --from {} --replace-secrets\n",
        directory.path.display()
    )
}
