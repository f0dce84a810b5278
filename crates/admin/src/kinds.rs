//! Put, list, get and delete, which work alike for every kind of object.

use tidegate_model::{
    BundleId, CohortId, Command, Delete, DeviceKey, ExclusionId, HoldId, ObjectKind, ObjectRef, OverrideId, ProductId, ReleaseId,
};
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::convert::object_kind;
use tidegate_proto::types::v1 as types;
use tidegate_replica::{Result, codec};

use crate::access::{Action, Admin};
use crate::caller::Caller;
use crate::fields::{id, required};
use crate::pages::{Filter, list_page};

macro_rules! put {
    ($($name:ident($request:ident) -> $response:ident: $kind:ident($field:ident);)*) => { impl Admin { $(
        /// Creates or updates one object.
        pub async fn $name(&self, caller: &Caller, request: admin::$request) -> Result<admin::$response> {
            self.authorize(caller, Action::WriteCatalog)?;
            let spec = types::document::Spec::$kind(required(stringify!($field).trim_start_matches("r#"), request.$field)?);
            let document = types::Document { expected_version: request.expected_version, spec: Some(spec) };
            let (own, types::Outcome { config_version, warnings, .. }) = self.put(caller, document, &request.request_id).await?;
            Ok(admin::$response { version: own.version, effect: own.effect, config_version, warnings })
        }
    )* } };
}

macro_rules! list {
    ($($name:ident($request:ident) -> $response:ident: |$r:ident| $selection:expr;)*) => { impl Admin { $(
        /// Lists one page of objects.
        pub async fn $name(&self, caller: &Caller, $r: admin::$request) -> Result<admin::$response> {
            let node = self.authorize(caller, Action::ReadCatalog)?;
            let (kind, filter) = $selection;
            let (objects, next_page_token, config_version) =
                list_page(&node.replica, caller, kind, &filter, $r.page_size, &$r.page_token, $r.consistency).await?;
            Ok(admin::$response { objects, next_page_token, config_version })
        }
    )* } };
}

macro_rules! get_and_delete {
    ($(
        $get:ident($get_request:ident) -> $get_response:ident,
        $delete:ident($delete_request:ident) -> $delete_response:ident: |$r:ident| $reference:expr;
    )*) => { impl Admin { $(
        /// Reads one object.
        pub async fn $get(&self, caller: &Caller, $r: admin::$get_request) -> Result<admin::$get_response> {
            self.authorize(caller, Action::ReadCatalog)?;
            let (object, config_version) = self.get(caller, &$reference, $r.consistency).await?;
            Ok(admin::$get_response { object: Some((&object).into()), config_version })
        }

        /// Deletes one object.
        pub async fn $delete(&self, caller: &Caller, $r: admin::$delete_request) -> Result<admin::$delete_response> {
            self.authorize(caller, Action::WriteCatalog)?;
            let command = Command::Delete(Delete { object: $reference, expected_version: $r.expected_version });
            let types::Outcome { config_version, warnings, .. } = self.execute(caller, &$r.request_id, command).await?;
            Ok(admin::$delete_response { config_version, warnings })
        }
    )* } };
}

put! {
    put_product(PutProductRequest) -> PutProductResponse: Product(product);
    put_cohort(PutCohortRequest) -> PutCohortResponse: Cohort(cohort);
    put_bundle(PutBundleRequest) -> PutBundleResponse: Bundle(bundle);
    put_release_config(PutReleaseConfigRequest) -> PutReleaseConfigResponse: Release(release);
    put_device(PutDeviceRequest) -> PutDeviceResponse: Device(device);
    put_hold(PutHoldRequest) -> PutHoldResponse: Hold(hold);
    put_override(PutOverrideRequest) -> PutOverrideResponse: Override(r#override);
    put_exclusion(PutExclusionRequest) -> PutExclusionResponse: Exclusion(exclusion);
    put_attestation(PutAttestationRequest) -> PutAttestationResponse: Attestation(attestation);
    put_rollout_policy(PutRolloutPolicyRequest) -> PutRolloutPolicyResponse: Policy(policy);
}

list! {
    list_products(ListProductsRequest) -> ListProductsResponse:
        |r| (ObjectKind::Product, Filter::default());
    list_cohorts(ListCohortsRequest) -> ListCohortsResponse:
        |r| (ObjectKind::Cohort, Filter::of_product(r.product.as_deref())?);
    list_bundles(ListBundlesRequest) -> ListBundlesResponse:
        |r| (ObjectKind::Bundle, Filter::of_product(r.product.as_deref())?);
    list_releases(ListReleasesRequest) -> ListReleasesResponse:
        |r| (ObjectKind::Release, Filter::of_product(r.product.as_deref())?.of_cohort(r.cohort.as_deref())?);
    list_devices(ListDevicesRequest) -> ListDevicesResponse:
        |r| (ObjectKind::Device, Filter::of_product(r.product.as_deref())?);
    list_holds(ListHoldsRequest) -> ListHoldsResponse:
        |r| (ObjectKind::Hold, Filter::of_product(r.product.as_deref())?);
    list_overrides(ListOverridesRequest) -> ListOverridesResponse:
        |r| (ObjectKind::Override, Filter::of_product(r.product.as_deref())?);
    list_exclusions(ListExclusionsRequest) -> ListExclusionsResponse:
        |r| (ObjectKind::Exclusion, Filter::default());
    list_attestations(ListAttestationsRequest) -> ListAttestationsResponse:
        |r| (ObjectKind::Attestation, Filter::of_bundle(r.bundle.as_deref())?);
    list_rollout_policies(ListRolloutPoliciesRequest) -> ListRolloutPoliciesResponse:
        |r| (ObjectKind::Policy, Filter::default());
    list_objects(ListObjectsRequest) -> ListObjectsResponse:
        |r| (object_kind(r.kind).map_err(codec::malformed)?, Filter::of_product(r.product.as_deref())?);
}

get_and_delete! {
    get_product(GetProductRequest) -> GetProductResponse,
    delete_product(DeleteProductRequest) -> DeleteProductResponse:
        |r| ObjectRef::Product(id("id", &r.id, ProductId::new)?);
    get_cohort(GetCohortRequest) -> GetCohortResponse,
    delete_cohort(DeleteCohortRequest) -> DeleteCohortResponse:
        |r| ObjectRef::Cohort(id("product", &r.product, ProductId::new)?, id("id", &r.id, CohortId::new)?);
    get_bundle(GetBundleRequest) -> GetBundleResponse,
    delete_bundle(DeleteBundleRequest) -> DeleteBundleResponse:
        |r| ObjectRef::Bundle(id("id", &r.id, BundleId::new)?);
    get_release(GetReleaseRequest) -> GetReleaseResponse,
    delete_release(DeleteReleaseRequest) -> DeleteReleaseResponse:
        |r| ObjectRef::Release(id("id", &r.id, ReleaseId::new)?);
    get_device(GetDeviceRequest) -> GetDeviceResponse,
    delete_device(DeleteDeviceRequest) -> DeleteDeviceResponse:
        |r| ObjectRef::Device(id("product", &r.product, ProductId::new)?, id("key", &r.key, DeviceKey::new)?);
    get_hold(GetHoldRequest) -> GetHoldResponse,
    delete_hold(DeleteHoldRequest) -> DeleteHoldResponse:
        |r| ObjectRef::Hold(id("id", &r.id, HoldId::new)?);
    get_override(GetOverrideRequest) -> GetOverrideResponse,
    delete_override(DeleteOverrideRequest) -> DeleteOverrideResponse:
        |r| ObjectRef::Override(id("id", &r.id, OverrideId::new)?);
    get_exclusion(GetExclusionRequest) -> GetExclusionResponse,
    delete_exclusion(DeleteExclusionRequest) -> DeleteExclusionResponse:
        |r| ObjectRef::Exclusion(id("id", &r.id, ExclusionId::new)?);
    get_rollout_policy(GetRolloutPolicyRequest) -> GetRolloutPolicyResponse,
    delete_rollout_policy(DeleteRolloutPolicyRequest) -> DeleteRolloutPolicyResponse:
        |r| ObjectRef::Policy(id("release", &r.release, ReleaseId::new)?);
    get_object(GetObjectRequest) -> GetObjectResponse,
    delete_object(DeleteObjectRequest) -> DeleteObjectResponse:
        |r| codec::reference_in(r.object)?;
}
