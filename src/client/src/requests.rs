//! One function for each operation of the OpenAPI document, named after its operation ID.
//!
//! The arguments are the path parameters and then the body. Add query parameters with [`Request::query`]. The
//! operations that only browsers, identity providers and Prometheus call are omitted.

use std::collections::BTreeMap;
use std::fmt::Display;

use peat_gateway_api_types::*;
use reqwest::Method;
use serde_json::Value;

use crate::{Request, Stream};

macro_rules! operations {
    ($(
        $name:ident($($id:ident),*): $method:ident $path:literal $(body $body:ty)? $(, form $form:ty)? => $response:ty;
    )*) => {
        $(
            #[doc = concat!("`", stringify!($method), " ", $path, "`")]
            pub fn $name($($id: impl Display,)* $(body: &$body)? $(form: &$form)?) -> Request<$response> {
                Request::from_template(Method::$method, $path, &[$($id.to_string()),*])
                    $(.body::<$body>(body))?
                    $(.form::<$form>(form))?
            }
        )*

        /// Describes each operation, for the comparison with the OpenAPI document.
        #[cfg(test)]
        pub(crate) const ALL: &[crate::tests::Operation] = &[$(
            crate::tests::Operation {
                name: stringify!($name),
                ids: &[$(stringify!($id)),*],
                method: stringify!($method),
                path: $path,
                body: concat!("", $(stringify!($body))? $(stringify!($form))?),
                response: stringify!($response),
            },
        )*];
    };
}

operations! {
    list_bindings(): GET "/access/bindings" => Vec<BindingView>;
    create_binding(): POST "/access/bindings" body BindingBody => BindingView;
    delete_binding(binding_id): DELETE "/access/bindings/{binding_id}" => ();
    check_access(): POST "/access/check" body AccessQuestion => AccessVerdict;
    list_roles(): GET "/access/roles" => Vec<AccessRoleView>;
    list_sessions(): GET "/access/sessions" => Vec<OpenSessionView>;
    end_session(session_id): DELETE "/access/sessions/{session_id}" => Option<DeletionPreview>;
    offboard_person(): POST "/access/offboardings" body OffboardingBody => OffboardingView;
    list_created_tokens(): GET "/access/enrollment-tokens" => Vec<TokenView>;
    get_scim_trust(provider): GET "/access/scim/{provider}/trust" => ScimTrust;
    update_scim_trust(provider): PATCH "/access/scim/{provider}/trust" body ScimTrustPatch => ScimTrust;
    get_scim(provider): GET "/access/scim/{provider}" => ScimView;
    issue_scim_token(provider): POST "/access/scim/{provider}" body ScimTokenBody => ScimView;
    disable_scim(provider): DELETE "/access/scim/{provider}" => ();
    list_api_tokens(): GET "/access/tokens" => Vec<ApiTokenView>;
    create_api_token(): POST "/access/tokens" body ApiTokenBody => ApiTokenView;
    delete_api_token(api_token_id): DELETE "/access/tokens/{api_token_id}" => ();
    rotate_api_token(api_token_id): POST "/access/tokens/{api_token_id}/rotate" body ApiTokenRotation => ApiTokenView;
    list_own_approvals(): GET "/approvals" => Vec<ApprovalView>;
    list_approvals(org_id): GET "/orgs/{org_id}/approvals" => Vec<ApprovalView>;
    request_approval(org_id): POST "/orgs/{org_id}/approvals" body ActApprovalBody => ApprovalView;
    delete_approval(org_id, approval_id): DELETE "/orgs/{org_id}/approvals/{approval_id}" => ();
    approve_act(org_id, approval_id): POST "/orgs/{org_id}/approvals/{approval_id}/approve" => ApprovalView;
    get_two_person_rule(org_id): GET "/orgs/{org_id}/two-person-rule" => TwoPersonRule;
    set_two_person_rule(org_id): PUT "/orgs/{org_id}/two-person-rule" body TwoPersonRule => TwoPersonRule;
    delete_session(): DELETE "/session" body SignOutBody => ();
    get_session(): GET "/session" => SessionView;
    create_session(): POST "/session" => SessionView;
    sign_out(): POST "/session/logout" body SignOutBody => SignedOutView;

    list_problems(): GET "/problems" => Vec<OpenProblem>;
    list_cluster_notifiers(): GET "/cluster/notifiers" => Vec<NotifierView>;
    set_cluster_notifier(notifier): PUT "/cluster/notifiers/{notifier}" body NotifierBody => NotifierView;
    delete_cluster_notifier(notifier): DELETE "/cluster/notifiers/{notifier}" => ();
    get_cluster_notifier_credential_names(notifier): GET "/cluster/notifiers/{notifier}/credentials" => CredentialNames;
    test_cluster_notifier(notifier): POST "/cluster/notifiers/{notifier}/test" => NotifierTest;
    list_notifiers(org_id): GET "/orgs/{org_id}/notifiers" => Vec<NotifierView>;
    set_notifier(org_id, notifier): PUT "/orgs/{org_id}/notifiers/{notifier}" body NotifierBody => NotifierView;
    delete_notifier(org_id, notifier): DELETE "/orgs/{org_id}/notifiers/{notifier}" => ();
    get_notifier_credential_names(org_id, notifier): GET "/orgs/{org_id}/notifiers/{notifier}/credentials" => CredentialNames;
    test_notifier(org_id, notifier): POST "/orgs/{org_id}/notifiers/{notifier}/test" => NotifierTest;

    get_cluster_audit(): GET "/cluster/audit" => Vec<AuditEntryView>;
    sign_cluster_audit(): POST "/cluster/audit/checkpoints" => AuditEntryView;
    count_cluster_audit(): GET "/cluster/audit/count" => AuditCountView;
    get_cluster_audit_entry(number): GET "/cluster/audit/entries/{number}" => AuditEntryView;
    export_cluster_audit(): GET "/cluster/audit/export" => Stream;
    get_cluster_audit_retention(): GET "/cluster/audit/retention" => AuditRetentionView;
    set_cluster_audit_retention(): PUT "/cluster/audit/retention" body AuditRetentionBody => AuditRetentionView;
    end_cluster_audit_forwarding(): DELETE "/cluster/audit/forwarding" => ();
    get_cluster_audit_forwarding(): GET "/cluster/audit/forwarding" => ForwardingAnswer;
    get_cluster_audit_forwarding_credential_names(): GET "/cluster/audit/forwarding/credentials" => CredentialNames;
    set_cluster_audit_forwarding(): PUT "/cluster/audit/forwarding" body ForwardingBody => ForwardingAnswer;
    update_cluster_audit_forwarding(): PATCH "/cluster/audit/forwarding" body ForwardingPatch => ForwardingAnswer;
    get_cluster_audit_status(): GET "/cluster/audit/status" => ChainStatusView;
    verify_cluster_audit(): GET "/cluster/audit/verify" => ReportView;
    get_audit(org_id): GET "/orgs/{org_id}/audit" => Vec<AuditEntryView>;
    sign_audit(org_id): POST "/orgs/{org_id}/audit/checkpoints" => AuditEntryView;
    count_audit(org_id): GET "/orgs/{org_id}/audit/count" => AuditCountView;
    get_audit_entry(org_id, number): GET "/orgs/{org_id}/audit/entries/{number}" => AuditEntryView;
    export_audit(org_id): GET "/orgs/{org_id}/audit/export" => Stream;
    get_audit_retention(org_id): GET "/orgs/{org_id}/audit/retention" => AuditRetentionView;
    set_audit_retention(org_id): PUT "/orgs/{org_id}/audit/retention" body AuditRetentionBody => AuditRetentionView;
    end_audit_forwarding(org_id): DELETE "/orgs/{org_id}/audit/forwarding" => ();
    get_audit_forwarding(org_id): GET "/orgs/{org_id}/audit/forwarding" => ForwardingAnswer;
    get_audit_forwarding_credential_names(org_id): GET "/orgs/{org_id}/audit/forwarding/credentials" => CredentialNames;
    set_audit_forwarding(org_id): PUT "/orgs/{org_id}/audit/forwarding" body ForwardingBody => ForwardingAnswer;
    update_audit_forwarding(org_id): PATCH "/orgs/{org_id}/audit/forwarding" body ForwardingPatch => ForwardingAnswer;
    get_refused_devices(org_id): GET "/orgs/{org_id}/audit/refused-devices" => Vec<AuditEntryView>;
    get_audit_status(org_id): GET "/orgs/{org_id}/audit/status" => ChainStatusView;
    verify_audit(org_id): GET "/orgs/{org_id}/audit/verify" => ReportView;
    get_admission(org_id, app_id, node_id): GET "/orgs/{org_id}/formations/{app_id}/certificates/{node_id}/admission" => DeviceAdmission;

    list_all_certificates(): GET "/certificates" => Vec<DeviceView>;
    list_certificates(org_id, app_id): GET "/orgs/{org_id}/formations/{app_id}/certificates" => Vec<CertificateView>;
    issue_certificate(org_id, app_id): POST "/orgs/{org_id}/formations/{app_id}/certificates" body CertificateBody => CertificateView;
    get_certificate(org_id, app_id, node_id): GET "/orgs/{org_id}/formations/{app_id}/certificates/{node_id}" => CertificateView;
    revoke_certificate(org_id, app_id, node_id): POST "/orgs/{org_id}/formations/{app_id}/certificates/{node_id}/revoke" body RevocationBody => RevokedView;
    register_certificate(org_id, app_id): POST "/orgs/{org_id}/formations/{app_id}/delegated-certificates" body RegistrationBody => CertificateView;
    list_revocations(org_id, app_id): GET "/orgs/{org_id}/formations/{app_id}/revocations" => Vec<RevocationView>;

    get_cluster(): GET "/cluster" => ClusterView;
    list_backups(): GET "/cluster/backups" => Vec<MemberBackups>;
    back_up_now(): POST "/cluster/backups" => Vec<MemberBackups>;
    list_diagnostics(): GET "/cluster/diagnostics" => Vec<MemberDiagnostics>;
    list_member_health(): GET "/cluster/health" => Vec<MemberHealth>;
    import_records(): POST "/cluster/import" body ImportBatch => Vec<ImportResult>;
    init_cluster(): POST "/cluster/init" => ();
    join_cluster(): POST "/cluster/join" body JoinRequest => ();
    get_keys(): GET "/cluster/keys" => KeysView;
    get_keys_in_use(): GET "/cluster/keys/in-use" => BTreeMap<String, u64>;
    rewrap_keys(): POST "/cluster/keys/rewrap" body RewrapOrder => RewrapView;
    rotate_keys(): POST "/cluster/keys/rotate" body RewrapOrder => RewrapView;
    add_member(): POST "/cluster/members" body NewMember => MembershipChangedView;
    remove_member(node_id): DELETE "/cluster/members/{node_id}" body Removal => MembershipChangedView;
    promote_member(node_id): POST "/cluster/members/{node_id}/promote" body Promotion => MembershipChangedView;
    preview_release(): GET "/cluster/release" => Vec<ReleaseEffect>;
    check_release(): GET "/cluster/release/check" => ();
    get_recovery_log(): GET "/cluster/recovery-log" => RecoveryLogView;
    release_cluster(): POST "/cluster/release" => ();
    confirm_clock(): POST "/cluster/clock/confirm" => ();
    reset_clock(): POST "/cluster/clock/reset" => ();
    get_settings(): GET "/cluster/settings" => SettingsView;
    update_settings(): PATCH "/cluster/settings" body SettingsPatch => SettingsView;
    get_security_settings(): GET "/cluster/settings/security" => SecuritySettings;
    update_security_settings(): PATCH "/cluster/settings/security" body SecuritySettings => SecuritySettings;
    get_snapshot(): GET "/cluster/snapshot" => Stream;
    transfer_leadership(): POST "/cluster/transfer" body Transfer => MembershipChangedView;
    finish_upgrade(): POST "/cluster/upgrade" body UpgradeOrder => RaisedView;
    list_vitals(): GET "/cluster/vitals" => Vec<MemberVitals>;

    count_documents(org_id, app_id): GET "/orgs/{org_id}/formations/{app_id}/collections" => DocumentCounts;
    list_documents(org_id, app_id): GET "/orgs/{org_id}/formations/{app_id}/documents" => Vec<SummaryView>;
    get_document(org_id, app_id, document_id): GET "/orgs/{org_id}/formations/{app_id}/documents/{document_id}" => DocumentView;
    query_documents(org_id, app_id): GET "/orgs/{org_id}/formations/{app_id}/query" => QueryResult;
    export_documents(org_id, app_id): GET "/orgs/{org_id}/formations/{app_id}/query/export" => Stream;
    list_document_versions(org_id, app_id, document_id): GET "/orgs/{org_id}/formations/{app_id}/documents/{document_id}/versions" => Vec<ObservedVersion>;
    export_document_versions(org_id, app_id, document_id): GET "/orgs/{org_id}/formations/{app_id}/documents/{document_id}/versions/export" => Stream;
    list_document_changes(org_id, app_id, document_id): GET "/orgs/{org_id}/formations/{app_id}/documents/{document_id}/changes" => Vec<DocumentChange>;

    list_all_enrollments(): GET "/enrollments" => Vec<InboxEntry>;
    count_enrollments(): GET "/enrollments/counts" => InboxCounts;
    decide_enrollments(): POST "/enrollments/decisions" body DecisionsBody => Vec<DecisionResult>;
    begin_device_enrollment(org_id, app_id): POST "/orgs/{org_id}/formations/{app_id}/device-code", form DeviceEnrollmentForm => DeviceCode;
    enroll(org_id, app_id): POST "/orgs/{org_id}/formations/{app_id}/enroll" body EnrollBody => EnrolledView;
    list_enrollment_requests(org_id, app_id): GET "/orgs/{org_id}/formations/{app_id}/enrollments" => Vec<EnrollmentRequestView>;
    approve_enrollment(org_id, app_id, public_key): POST "/orgs/{org_id}/formations/{app_id}/enrollments/{public_key}/approve" body ApprovalBody => CertificateView;
    deny_enrollment(org_id, app_id, public_key): POST "/orgs/{org_id}/formations/{app_id}/enrollments/{public_key}/deny" body DenialBody => EnrollmentRequestView;
    reopen_enrollment(org_id, app_id, public_key): POST "/orgs/{org_id}/formations/{app_id}/enrollments/{public_key}/reopen" => EnrollmentRequestView;
    renew_certificate(org_id, app_id): POST "/orgs/{org_id}/formations/{app_id}/renew" body RenewBody => RenewedView;
    exchange_token(org_id, app_id): POST "/orgs/{org_id}/formations/{app_id}/token", form ExchangeForm => ExchangedView;

    list_formations(org_id): GET "/orgs/{org_id}/formations" => Vec<FormationView>;
    create_formation(org_id): POST "/orgs/{org_id}/formations" body FormationSpec => FormationView;
    delete_formation(org_id, app_id): DELETE "/orgs/{org_id}/formations/{app_id}" => Option<DeletionPreview>;
    get_formation(org_id, app_id): GET "/orgs/{org_id}/formations/{app_id}" => FormationView;
    update_formation(org_id, app_id): PATCH "/orgs/{org_id}/formations/{app_id}" body FormationSpec => FormationView;
    list_affected_devices(org_id, app_id): GET "/orgs/{org_id}/formations/{app_id}/affected-devices" => Vec<AffectedDevice>;
    get_mesh_credentials(org_id, app_id): GET "/orgs/{org_id}/formations/{app_id}/credentials" => CredentialsView;
    get_gateway_identity(org_id, app_id): GET "/orgs/{org_id}/formations/{app_id}/gateway" => GatewayIdentity;
    list_peers(org_id, app_id): GET "/orgs/{org_id}/formations/{app_id}/peers" => Vec<PeerView>;
    get_policies(org_id, app_id): GET "/orgs/{org_id}/formations/{app_id}/policies" => PoliciesView;
    set_policies(org_id, app_id): PUT "/orgs/{org_id}/formations/{app_id}/policies" body PoliciesBody => PoliciesView;
    list_document_totals(): GET "/document-totals" => Vec<DocumentTotalsView>;
    get_document_status(org_id, app_id, document_id): GET "/orgs/{org_id}/formations/{app_id}/documents/{document_id}/status" => DocumentStatus;
    erase_document(org_id, app_id, document_id): POST "/orgs/{org_id}/formations/{app_id}/documents/{document_id}/erase" => DocumentStatus;
    resolve_document(org_id, app_id, document_id): POST "/orgs/{org_id}/formations/{app_id}/documents/{document_id}/resolve" body Resolution => DocumentStatus;
    get_application_key(org_id, app_id): GET "/orgs/{org_id}/formations/{app_id}/application-key" => ApplicationKeyView;
    set_application_key(org_id, app_id): PUT "/orgs/{org_id}/formations/{app_id}/application-key" body ApplicationKeyBody => ApplicationKeyView;
    delete_application_key(org_id, app_id): DELETE "/orgs/{org_id}/formations/{app_id}/application-key" => ();
    get_sink_decoding(org_id, sink_id): GET "/orgs/{org_id}/sinks/{sink_id}/decoding" => SinkDecoding;
    set_sink_decoding(org_id, sink_id): PUT "/orgs/{org_id}/sinks/{sink_id}/decoding" body SinkDecoding => SinkDecoding;
    get_rotation(org_id, app_id): GET "/orgs/{org_id}/formations/{app_id}/rotation" => RotationView;
    start_rotation(org_id, app_id): POST "/orgs/{org_id}/formations/{app_id}/rotation" body RotationBody => RotationView;
    finish_rotation(org_id, app_id): POST "/orgs/{org_id}/formations/{app_id}/rotation/finish" => RotationView;
    confirm_devices(org_id, app_id): POST "/orgs/{org_id}/formations/{app_id}/rotation/confirm" body ConfirmationBody => RotationView;
    get_renewal_grace(org_id, app_id): GET "/orgs/{org_id}/formations/{app_id}/renewal-grace" => RenewalGrace;
    set_renewal_grace(org_id, app_id): PUT "/orgs/{org_id}/formations/{app_id}/renewal-grace" body RenewalGrace => RenewalGrace;
    get_formation_settings(org_id, app_id): GET "/orgs/{org_id}/formations/{app_id}/settings" => FormationSettings;
    update_formation_settings(org_id, app_id): PATCH "/orgs/{org_id}/formations/{app_id}/settings" body FormationSettings => FormationSettings;
    get_presence(org_id, app_id): GET "/orgs/{org_id}/formations/{app_id}/presence" => FormationPresence;
    update_presence(org_id, app_id): PATCH "/orgs/{org_id}/formations/{app_id}/presence" body PresenceUpdate => FormationPresence;
    list_devices(org_id, app_id): GET "/orgs/{org_id}/formations/{app_id}/devices" => Vec<DevicePresenceView>;
    update_inventory(org_id, app_id): PATCH "/orgs/{org_id}/formations/{app_id}/devices" body InventoryUpdate => FormationPresence;
    remove_device(org_id, app_id, device): DELETE "/orgs/{org_id}/formations/{app_id}/devices/{device}" => ();
    export_devices(org_id, app_id): GET "/orgs/{org_id}/formations/{app_id}/device-export" => Stream;
    get_device(org_id, app_id, device): GET "/orgs/{org_id}/formations/{app_id}/devices/{device}" => DeviceDetail;
    update_device(org_id, app_id, device): PATCH "/orgs/{org_id}/formations/{app_id}/devices/{device}" body PresenceUpdate => DeviceDetail;
    list_relays(org_id, app_id): GET "/orgs/{org_id}/formations/{app_id}/relays" => Vec<RelayView>;
    list_links(org_id, app_id): GET "/orgs/{org_id}/formations/{app_id}/links" => Vec<LinkView>;
    get_link_budget(org_id, app_id): GET "/orgs/{org_id}/formations/{app_id}/links/budget" => LinkBudget;
    set_link_budget(org_id, app_id): PUT "/orgs/{org_id}/formations/{app_id}/links/budget" body LinkBudget => LinkBudget;
    check_links(org_id, app_id): POST "/orgs/{org_id}/formations/{app_id}/links/check" body LinkSelection => ();
    dismiss_outstanding(org_id, app_id): POST "/orgs/{org_id}/formations/{app_id}/links/dismiss" body LinkSelection => ();
    list_waiting_transfers(org_id, app_id): GET "/orgs/{org_id}/formations/{app_id}/waiting-transfers" => Vec<WaitingTransfer>;
    resume_formation(org_id, app_id): POST "/orgs/{org_id}/formations/{app_id}/resume" => FormationView;
    send_deletions(org_id, app_id): POST "/orgs/{org_id}/formations/{app_id}/deletions" => ();
    suspend_formation(org_id, app_id): POST "/orgs/{org_id}/formations/{app_id}/suspend" => FormationView;

    health(): GET "/health" => HealthView;
    livez(): GET "/livez" => HealthView;
    openapi(): GET "/openapi.json" => Value;
    readyz(): GET "/readyz" => HealthView;

    get_ingress(org_id): GET "/orgs/{org_id}/ingress" => IngressView;
    list_ingress_dead_letters(org_id): GET "/orgs/{org_id}/ingress/dead-letters" => Vec<IngressDeadLetterView>;
    discard_ingress_dead_letters(org_id): POST "/orgs/{org_id}/ingress/dead-letters/discard" body IngressSelectionBody => CountView;
    replay_ingress_dead_letters(org_id): POST "/orgs/{org_id}/ingress/dead-letters/replay" body IngressSelectionBody => CountView;

    list_jobs(): GET "/jobs" => Vec<JobView>;
    start_job(): POST "/jobs" body JobBody => JobView;
    get_job(job_id): GET "/jobs/{job_id}" => JobView;
    cancel_job(job_id): POST "/jobs/{job_id}/cancel" => JobView;

    get_journal(org_id): GET "/orgs/{org_id}/journal" => Vec<EventView>;
    follow_journal(org_id): GET "/orgs/{org_id}/journal/stream" => Stream;

    list_organizations(): GET "/orgs" => Vec<OrganizationView>;
    create_organization(): POST "/orgs" body NewOrganization => OrganizationView;
    delete_organization(org_id): DELETE "/orgs/{org_id}" => Option<DeletionPreview>;
    get_organization(org_id): GET "/orgs/{org_id}" => OrganizationView;
    update_organization(org_id): PATCH "/orgs/{org_id}" body OrganizationPatch => OrganizationView;
    get_move(org_id): GET "/orgs/{org_id}/move" => MoveView;
    begin_move(org_id): POST "/orgs/{org_id}/move" => MoveView;
    cancel_move(org_id): DELETE "/orgs/{org_id}/move" => MoveView;
    get_move_snapshot(org_id): GET "/orgs/{org_id}/move/snapshot" => Stream;
    hand_over_organization(org_id): POST "/orgs/{org_id}/move/handover" body HandoverBody => MoveView;
    accept_organization(org_id): POST "/orgs/{org_id}/move/acceptance" body AcceptanceBody => MoveView;
    get_history(org_id): GET "/orgs/{org_id}/history" => HistoryView;
    delete_history_retention(org_id): DELETE "/orgs/{org_id}/history/retention" => ();
    set_history_retention(org_id): PUT "/orgs/{org_id}/history/retention" body HistoryRetentionBody => HistoryView;
    get_usage(org_id): GET "/orgs/{org_id}/usage" => Usage;

    list_completeness(): GET "/completeness" => Vec<FormationCompleteness>;
    get_flow(): GET "/flow" => Vec<FlowSeries>;
    get_flow_history(): GET "/flow/history" => FlowHistoryView;
    list_all_formations(): GET "/formations" => Vec<FormationSummary>;
    search(): GET "/search" => Vec<SearchHit>;
    watch(): GET "/watch" => Stream;

    list_providers_of_platform(): GET "/access/idps" => Vec<ProviderView>;
    create_provider_of_platform(): POST "/access/idps" body ProviderBody => ProviderView;
    delete_provider_of_platform(idp_id): DELETE "/access/idps/{idp_id}" => ();
    get_provider_of_platform(idp_id): GET "/access/idps/{idp_id}" => ProviderView;
    update_provider_of_platform(idp_id): PATCH "/access/idps/{idp_id}" body ProviderBody => ProviderView;
    check_provider_of_platform(idp_id): POST "/access/idps/{idp_id}/check" => ProviderCheckView;
    list_crls_of_platform(idp_id): GET "/access/idps/{idp_id}/crls" => CrlReport;
    import_crls_of_platform(idp_id): POST "/access/idps/{idp_id}/crls" => CrlReport;
    delete_crl_of_platform(idp_id, crl_id): DELETE "/access/idps/{idp_id}/crls/{crl_id}" => ();
    validate_provider_of_platform(): POST "/access/validate/idp" body ProviderBody => ();
    list_providers(org_id): GET "/orgs/{org_id}/idps" => Vec<ProviderView>;
    create_provider(org_id): POST "/orgs/{org_id}/idps" body ProviderBody => ProviderView;
    delete_provider(org_id, idp_id): DELETE "/orgs/{org_id}/idps/{idp_id}" => ();
    get_provider(org_id, idp_id): GET "/orgs/{org_id}/idps/{idp_id}" => ProviderView;
    update_provider(org_id, idp_id): PATCH "/orgs/{org_id}/idps/{idp_id}" body ProviderBody => ProviderView;
    check_provider(org_id, idp_id): POST "/orgs/{org_id}/idps/{idp_id}/check" => ProviderCheckView;
    list_crls(org_id, idp_id): GET "/orgs/{org_id}/idps/{idp_id}/crls" => CrlReport;
    import_crls(org_id, idp_id): POST "/orgs/{org_id}/idps/{idp_id}/crls" => CrlReport;
    delete_crl(org_id, idp_id, crl_id): DELETE "/orgs/{org_id}/idps/{idp_id}/crls/{crl_id}" => ();
    validate_provider(org_id): POST "/orgs/{org_id}/validate/idp" body ProviderBody => ();
    begin_sign_in_by_code(provider): POST "/session/device/{provider}" => DeviceCode;
    begin_terminal_sign_in(provider): POST "/session/login/{provider}" body TerminalBody => TerminalSignIn;
    list_sign_in_methods(): GET "/session/methods" => SignInMethods;
    redeem_sign_in(provider): POST "/session/token/{provider}" body RedeemBody => Redeemed;

    list_rules(org_id): GET "/orgs/{org_id}/policy-rules" => Vec<RuleView>;
    create_rule(org_id): POST "/orgs/{org_id}/policy-rules" body RuleBody => RuleView;
    simulate_rules(org_id): POST "/orgs/{org_id}/policy-rules/simulate" body SimulationBody => SimulationView;
    delete_rule(org_id, rule_id): DELETE "/orgs/{org_id}/policy-rules/{rule_id}" => ();
    get_rule(org_id, rule_id): GET "/orgs/{org_id}/policy-rules/{rule_id}" => RuleView;
    replace_rule(org_id, rule_id): PUT "/orgs/{org_id}/policy-rules/{rule_id}" body RuleBody => RuleView;

    list_sinks(org_id): GET "/orgs/{org_id}/sinks" => Vec<SinkView>;
    create_sink(org_id): POST "/orgs/{org_id}/sinks" body SinkSpec => SinkView;
    test_new_sink(org_id): POST "/orgs/{org_id}/sinks/test" body SinkSpec => AttemptView;
    delete_sink(org_id, sink_id): DELETE "/orgs/{org_id}/sinks/{sink_id}" => Option<DeletionPreview>;
    get_sink(org_id, sink_id): GET "/orgs/{org_id}/sinks/{sink_id}" => SinkView;
    update_sink(org_id, sink_id): PATCH "/orgs/{org_id}/sinks/{sink_id}" body SinkSpec => SinkView;
    list_attempts(org_id, sink_id): GET "/orgs/{org_id}/sinks/{sink_id}/attempts" => Vec<AttemptView>;
    start_backfill(org_id, sink_id): POST "/orgs/{org_id}/sinks/{sink_id}/backfill" body BackfillBody => SinkCoverage;
    dismiss_backfill(org_id, sink_id): DELETE "/orgs/{org_id}/sinks/{sink_id}/backfill" => SinkCoverage;
    get_sink_coverage(org_id, sink_id): GET "/orgs/{org_id}/sinks/{sink_id}/coverage" => SinkCoverage;
    explain_delivery(org_id, sink_id, document_id): GET "/orgs/{org_id}/sinks/{sink_id}/deliveries/{document_id}" => Vec<DeliveryExplanation>;
    list_recent_events(org_id, sink_id): GET "/orgs/{org_id}/sinks/{sink_id}/recent-events" => RecentEvents;
    preview_sink_update(org_id, sink_id): POST "/orgs/{org_id}/sinks/{sink_id}/preview" body SinkSpec => SinkUpdatePreview;
    decide_repair(org_id, sink_id): POST "/orgs/{org_id}/sinks/{sink_id}/repair" body RepairDecision => SinkCoverage;
    get_credential_names(org_id, sink_id): GET "/orgs/{org_id}/sinks/{sink_id}/credentials" => CredentialNames;
    get_cursor(org_id, sink_id): GET "/orgs/{org_id}/sinks/{sink_id}/cursor" => CursorView;
    list_letters(org_id, sink_id): GET "/orgs/{org_id}/sinks/{sink_id}/dead-letters" => Vec<LetterView>;
    discard_letters(org_id, sink_id): POST "/orgs/{org_id}/sinks/{sink_id}/dead-letters/discard" body DiscardBody => CountView;
    redrive_letters(org_id, sink_id): POST "/orgs/{org_id}/sinks/{sink_id}/dead-letters/redrive" body RedriveBody => CountView;
    get_letter(org_id, sink_id, sequence): GET "/orgs/{org_id}/sinks/{sink_id}/dead-letters/{sequence}" => OpenedLetterView;
    pause_sink(org_id, sink_id): POST "/orgs/{org_id}/sinks/{sink_id}/pause" => SinkView;
    resume_sink(org_id, sink_id): POST "/orgs/{org_id}/sinks/{sink_id}/resume" => SinkView;
    seek_sink(org_id, sink_id): POST "/orgs/{org_id}/sinks/{sink_id}/seek" body SeekBody => SinkView;
    get_sink_status(org_id, sink_id): GET "/orgs/{org_id}/sinks/{sink_id}/status" => SinkStatus;
    test_sink(org_id, sink_id): POST "/orgs/{org_id}/sinks/{sink_id}/test" => AttemptView;
    verify_sink(org_id, sink_id): POST "/orgs/{org_id}/sinks/{sink_id}/verify" body VerifySinkBody => JobView;
    validate_sink(org_id): POST "/orgs/{org_id}/validate/sink" body SinkValidationBody => SinkValidationView;
    list_schemas(): GET "/schemas" => Vec<SchemaLink>;
    get_schema(name): GET "/schemas/{name}" => Value;

    list_tokens(org_id, app_id): GET "/orgs/{org_id}/formations/{app_id}/tokens" => Vec<TokenView>;
    create_token(org_id): POST "/orgs/{org_id}/tokens" body TokenBody => TokenView;
    delete_token(org_id, token_id): DELETE "/orgs/{org_id}/tokens/{token_id}" => ();
    get_token(org_id, token_id): GET "/orgs/{org_id}/tokens/{token_id}" => TokenView;
    revoke_token(org_id, token_id): POST "/orgs/{org_id}/tokens/{token_id}/revoke" => TokenView;
}

/// The operations on formations and sinks, and renewal.
pub mod specs {
    pub use super::{
        create_formation, create_sink, get_formation, get_sink, list_formations, list_sinks,
        pause_sink, preview_sink_update, renew_certificate, resume_formation, resume_sink,
        seek_sink, suspend_formation, test_new_sink, update_formation, update_sink, validate_sink,
    };
}
