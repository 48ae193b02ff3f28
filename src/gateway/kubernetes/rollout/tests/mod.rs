//! Checks the invariant of `decide` on random histories of a model of Kubernetes.

mod model;

use std::ops::Range;

use fastrand::Rng;
use serde_json::json;

use super::objects::{OWN_PARTITION, Rollout};
use model::{Model, Template};

const SEEDS: Range<u64> = 0..100;
/// The Job's default timeout.
const JOB_TIMEOUT_S: u32 = 240;
/// Templates with which no gateway runs.
const STOPPED: [Template; 4] =
    [Template::Crashes, Template::MissingImage, Template::Unschedulable, Template::Rejected];
/// Templates with which some gateways run, but never form a quorum.
const RUNNING: [Template; 2] = [Template::Isolated, Template::Exclusive];

fn any_broken(rng: &mut Rng) -> Template {
    rng.choice([STOPPED.as_slice(), &RUNNING].concat()).expect("there are templates")
}

fn healthy(rng: &mut Rng, replicas: usize) -> Model {
    let mut model = Model::install(replicas, Template::Works);
    model.counts_unavailable = rng.bool();
    assert!(model.is_complete());
    model
}

/// Returns a cluster whose pods all have a broken template, with or without data and a pause that nothing has lifted.
fn down(rng: &mut Rng, template: Template) -> Model {
    let replicas = if rng.bool() { 3 } else { 5 };
    let mut model = Model::install(replicas, template);
    model.counts_unavailable = rng.bool();
    model.has_had_quorum = rng.u8(..4) > 0;
    if model.has_had_quorum && rng.bool() {
        model.paused = Some(0);
        model.partition = rng.usize(1..=replicas);
    }
    model.run(rng.u32(..12));
    model
}

/// Runs until the rollout is complete, and returns whether it is. Calls `check` after each second.
fn completes(model: &mut Model, mut check: impl FnMut(&Model)) -> bool {
    (0..JOB_TIMEOUT_S + 120).any(|second| {
        model.job.take_if(|_| second >= JOB_TIMEOUT_S);
        model.tick();
        check(model);
        model.is_complete()
    })
}

/// Takes away the quorum for `seconds`, by crashes and network partitions.
fn lose_quorum(rng: &mut Rng, model: &mut Model, seconds: u32) {
    let mut victims: Vec<usize> = (0..model.pods.len()).collect();
    rng.shuffle(&mut victims);
    victims.truncate(rng.usize(victims.len() / 2 + 1..=victims.len()));
    for index in victims {
        if rng.bool() {
            model.crash(index, seconds);
        } else {
            model.cut_off(index, seconds);
        }
    }
}

#[test]
fn a_corrected_template_repairs_any_cluster_that_is_down() {
    for seed in SEEDS {
        let mut rng = Rng::with_seed(seed);
        let template = any_broken(&mut rng);
        let mut model = down(&mut rng, template);
        // The first attempt at a repair may be wrong too.
        if rng.bool() {
            model.deploy(any_broken(&mut rng));
            model.run(rng.u32(..200));
        }
        model.deploy(Template::Works);
        let is_repaired = completes(&mut model, |_| {});
        assert!(is_repaired, "seed {seed}: {:?} of {:?}", model.revisions(), model.templates);
    }
}

#[test]
fn without_the_job_a_corrected_template_reaches_only_one_pod() {
    let mut model = Model::install(3, Template::Crashes);
    model.deploy(Template::Works);
    model.job = None;
    assert!(!completes(&mut model, |_| {}));
    assert_eq!(model.revisions(), [Some(0), Some(0), Some(1)]);
}

#[test]
fn a_rollback_repairs_a_cluster_whose_pods_all_got_a_broken_template() {
    for seed in SEEDS {
        let mut rng = Rng::with_seed(seed);
        let mut model = healthy(&mut rng, 3);
        model.deploy(any_broken(&mut rng));
        model.run(rng.u32(1..40));
        // The operator forces the rollout.
        model.current = model.update;
        (0..3).for_each(|index| model.delete(index));
        model.run(rng.u32(10..30));
        model.deploy_revision(0);
        let is_repaired = completes(&mut model, |_| {});
        assert!(is_repaired, "seed {seed}: {:?} of {:?}", model.revisions(), model.templates);
    }
}

#[test]
fn a_repair_updates_no_pod_below_the_operators_partition() {
    for seed in SEEDS {
        let mut rng = Rng::with_seed(seed);
        let template = rng.choice(STOPPED).unwrap();
        let mut model = down(&mut rng, template);
        let own = rng.usize(1..=model.pods.len());
        model.paused = model.paused.map(|_| own);
        model.partition = if model.paused.is_some() { model.partition.max(own) } else { own };
        model.deploy(Template::Works);
        model.run(70);
        (0..own).for_each(|index| model.delete(index));
        model.run(10);
        for (index, revision) in model.revisions().into_iter().enumerate() {
            assert_eq!(
                revision == Some(1),
                index >= own,
                "seed {seed}: pod {index}, partition {own}"
            );
        }
    }
}

#[test]
fn a_brief_outage_around_a_deployment_gives_a_broken_template_to_a_minority_at_most() {
    for seed in SEEDS {
        let mut rng = Rng::with_seed(seed);
        let replicas = if rng.bool() { 3 } else { 5 };
        let mut model = healthy(&mut rng, replicas);
        let template = any_broken(&mut rng);
        let seconds = rng.u32(1..20);
        lose_quorum(&mut rng, &mut model, seconds);
        model.run(rng.u32(..seconds + 10));
        model.deploy(template);
        model.run(60);
        let kept = model.revisions().iter().filter(|revision| **revision == Some(0)).count();
        assert!(2 * kept > replicas, "seed {seed}: {:?} with {template:?}", model.revisions());
        assert!(model.has_quorum(), "seed {seed}");
    }
}

#[test]
fn an_outage_of_any_length_after_a_deployment_never_spreads_a_broken_template() {
    for seed in SEEDS {
        let mut rng = Rng::with_seed(seed);
        let mut model = healthy(&mut rng, 3);
        let template = any_broken(&mut rng);
        model.deploy(template);
        model.run(rng.u32(2..60));
        let seconds = rng.u32(1..150);
        lose_quorum(&mut rng, &mut model, seconds);
        model.run(seconds + 20);
        assert_eq!(model.revisions()[..2], [Some(0); 2], "seed {seed}: {template:?}");
        assert!(model.has_quorum(), "seed {seed}");
    }
}

#[test]
fn a_pod_that_is_deleted_while_the_new_template_fails_keeps_its_template() {
    for template in [STOPPED.as_slice(), &RUNNING].concat() {
        let mut model = Model::install(3, Template::Works);
        model.deploy(template);
        model.run(45);
        model.pods[0] = None;
        model.run(20);
        assert_eq!(model.revisions()[..2], [Some(0); 2], "{template:?}");
        assert!(model.has_quorum(), "{template:?}");
    }
}

#[test]
fn a_repair_never_replaces_a_running_pod_with_a_template_that_fails() {
    for template in [Template::Crashes, Template::MissingImage, Template::Rejected] {
        let mut model = Model::install(3, Template::Works);
        model.crash(0, 1000);
        model.cut_off(1, 1000);
        model.run(10);
        model.deploy(template);
        model.run(JOB_TIMEOUT_S);
        assert_eq!(model.revisions()[1], Some(0), "{template:?}");
    }
}

#[test]
fn the_job_leaves_a_healthy_rollout_to_the_controller() {
    for seed in 0..20 {
        let mut rng = Rng::with_seed(seed);
        let replicas = if rng.bool() { 3 } else { 5 };
        let mut model = healthy(&mut rng, replicas);
        model.deploy(Template::Works);
        // A GitOps tool may start the Job at any time, and again.
        model.job = None;
        model.run(rng.u32(..40));
        model.deploy_revision(1);
        let one_at_a_time =
            |model: &Model| assert!(model.ready_count() >= replicas - 1, "seed {seed}");
        assert!(completes(&mut model, one_at_a_time), "seed {seed}");
        assert_eq!(model.job_steps, 0, "seed {seed}");
    }
}

#[test]
fn a_partition_that_the_operator_sets_during_a_pause_is_theirs() {
    let own_partition = |manager: &str| {
        let fields = json!({ "f:spec": { "f:updateStrategy": { "f:rollingUpdate": { "f:partition": {} } } } });
        let managers = json!([{ "manager": "helm", "fieldsV1": {} }, { "manager": manager, "fieldsV1": fields }]);
        let set = json!({
            "metadata": { "annotations": { OWN_PARTITION: "0" }, "managedFields": managers },
            "spec": { "updateStrategy": { "rollingUpdate": { "partition": 2 } } },
        });
        Rollout::parse(&set).own_partition
    };
    assert_eq!(own_partition("peat-gateway"), 0);
    assert_eq!(own_partition("kubectl-patch"), 2);
}
