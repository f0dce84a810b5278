//! Reads of objects, their history and rollout status.

use tidegate_model::{Object, ObjectKind, ObjectRef, ProductId, ReleaseId, Timestamp};
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::admin::v1::apply_service_client::ApplyServiceClient;
use tidegate_proto::admin::v1::audit_service_client::AuditServiceClient;
use tidegate_proto::admin::v1::rollout_service_client::RolloutServiceClient;
use tidegate_proto::admin::v1::status_service_client::StatusServiceClient;
use tidegate_proto::storage::v1 as storage;
use tidegate_proto::types::v1 as types;

use crate::client::{Client, Kind, rpc};
use crate::error::Error;
use crate::limits;

/// How current a read is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Consistency {
    /// Everything acknowledged before the call is seen.
    #[default]
    Linearizable,
    /// The node's local state, which may lag.
    Local,
}

/// A value and the config version at which it was read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Read<T> {
    /// The value.
    pub value: T,
    /// Config version of the state.
    pub config_version: u64,
}

/// The status of a rollout.
#[derive(Clone, Debug, PartialEq)]
pub struct RolloutStatus {
    /// The release with its rollout.
    pub release: Object,
    /// Its policy; absent: everybody, at once.
    pub policy: Option<Object>,
    /// `WAITING_TRIGGER`, `RUNNING`, `BAKING` and so on, while ACTIVE; else absent.
    pub sub_status: Option<String>,
    /// Name of the current stage; empty before the first.
    pub stage: String,
    /// Number of stages.
    pub stage_count: u32,
    /// Share that the current stage admits at `as_of`, if its exposure is a share.
    pub share_ppm: Option<u32>,
    /// When the trigger fires or the ramp next grows, if known.
    pub next_change_at: Option<Timestamp>,
    /// Whether it is the latest release of its cohort.
    pub is_latest: bool,
    /// The instant that share and sub-status are about.
    pub as_of: Timestamp,
    /// Counts, gate verdict and blockers from the leader; absent if it was unreachable.
    pub progress: Option<admin::RolloutProgress>,
}

impl Client {
    /// Reads one object.
    ///
    /// # Errors
    /// [`Error::Refused`] `NOT_FOUND` if there is none.
    pub async fn get(&self, object: &ObjectRef, consistency: Consistency) -> Result<Read<Object>, Error> {
        let message = admin::GetObjectRequest { object: Some(types::ObjectRef::from(object)), consistency: wire(consistency) };
        let response = self.call(Kind::Read, &message, rpc!(ApplyServiceClient::get_object)).await?;
        let object = response.object.ok_or_else(|| Error::bad_response("missing field `object`"))?;
        let value = Object::try_from(object).map_err(Error::bad_response)?;
        Ok(Read { value, config_version: response.config_version })
    }

    /// Lists all objects of a kind, ordered by id. A write between pages restarts the list; the third attempt is returned even if
    /// its pages span config versions. [`export`](Self::export) is always consistent.
    pub async fn list(
        &self,
        kind: ObjectKind,
        product: Option<&ProductId>,
        consistency: Consistency,
    ) -> Result<Read<Vec<Object>>, Error> {
        const TRIES: usize = 3;
        for _ in 1..TRIES {
            if let (listed, true) = self.list_once(kind, product, consistency).await? {
                return Ok(listed);
            }
        }
        Ok(self.list_once(kind, product, consistency).await?.0)
    }

    /// Reads all pages once. The flag is true if they share one config version.
    async fn list_once(
        &self,
        kind: ObjectKind,
        product: Option<&ProductId>,
        consistency: Consistency,
    ) -> Result<(Read<Vec<Object>>, bool), Error> {
        let mut message = admin::ListObjectsRequest {
            kind: types::ObjectKind::from(kind) as i32,
            product: product.map(ToString::to_string),
            page_size: limits::PAGE_OBJECTS,
            page_token: String::new(),
            consistency: wire(consistency),
        };
        let mut value = Vec::new();
        let mut first_version = None;
        let mut is_consistent = true;
        for _ in 0..limits::PAGES_MAX {
            let page = self.call(Kind::Read, &message, rpc!(ApplyServiceClient::list_objects)).await?;
            is_consistent &= *first_version.get_or_insert(page.config_version) == page.config_version;
            for object in page.objects {
                value.push(Object::try_from(object).map_err(Error::bad_response)?);
            }
            if page.next_page_token.is_empty() {
                return Ok((Read { value, config_version: page.config_version }, is_consistent));
            }
            message.page_token = page.next_page_token;
        }
        Err(Error::bad_response(format!("a list of more than {} pages", limits::PAGES_MAX)))
    }

    /// All objects at one config version, ordered by kind.
    ///
    /// # Errors
    /// As for every call; also if the stream breaks off.
    pub async fn export(&self, product: Option<&ProductId>, consistency: Consistency) -> Result<Read<Vec<Object>>, Error> {
        let message = admin::ExportRequest { product: product.map(ToString::to_string), consistency: wire(consistency) };
        let mut stream = self.open(&message, rpc!(ApplyServiceClient::export)).await?;
        let mut value = Vec::new();
        let mut config_version = 0;
        while let Some(part) = stream.message().await.map_err(|status| self.broken(&status))? {
            config_version = part.config_version;
            for object in part.objects {
                value.push(Object::try_from(object).map_err(Error::bad_response)?);
            }
        }
        Ok(Read { value, config_version })
    }

    /// Up to `rows_max` revisions of an object, newest first.
    pub async fn history(&self, object: &ObjectRef, rows_max: usize) -> Result<Vec<storage::HistoryRow>, Error> {
        let mut message = admin::GetHistoryRequest {
            object: Some(types::ObjectRef::from(object)),
            page_size: limits::PAGE_OBJECTS.min(u32::try_from(rows_max).unwrap_or(u32::MAX)),
            page_token: String::new(),
            consistency: wire(Consistency::Linearizable),
        };
        let mut rows = Vec::new();
        for _ in 0..limits::PAGES_MAX {
            let page = self.call(Kind::Read, &message, rpc!(ApplyServiceClient::get_history)).await?;
            rows.extend(page.rows);
            if page.next_page_token.is_empty() || rows.len() >= rows_max {
                break;
            }
            message.page_token = page.next_page_token;
        }
        rows.truncate(rows_max);
        Ok(rows)
    }

    /// The newest audit records, newest first, at most `rows_max`.
    pub async fn audit(&self, principal: Option<&str>, rows_max: usize) -> Result<Vec<storage::AuditRow>, Error> {
        let mut message = admin::ListAuditRequest {
            principal: principal.map(str::to_owned),
            before_index: None,
            page_size: limits::PAGE_OBJECTS.min(u32::try_from(rows_max).unwrap_or(u32::MAX)),
            page_token: String::new(),
            consistency: wire(Consistency::Linearizable),
        };
        let mut rows = Vec::new();
        for _ in 0..limits::PAGES_MAX {
            let page = self.call(Kind::Read, &message, rpc!(AuditServiceClient::list_audit)).await?;
            rows.extend(page.rows);
            if page.next_page_token.is_empty() || rows.len() >= rows_max {
                break;
            }
            message.page_token = page.next_page_token;
        }
        rows.truncate(rows_max);
        Ok(rows)
    }

    /// The status of a rollout.
    ///
    /// # Errors
    /// [`Error::Refused`] `NOT_FOUND` if there is no such release.
    pub async fn rollout_status(&self, release: &ReleaseId, consistency: Consistency) -> Result<Read<RolloutStatus>, Error> {
        let message = admin::GetRolloutStatusRequest { release: release.to_string(), consistency: wire(consistency) };
        let response = self.call(Kind::Read, &message, rpc!(RolloutServiceClient::get_rollout_status)).await?;
        Ok(Read { config_version: response.config_version, value: response.try_into()? })
    }

    /// The state, cause, counts and suggested action of the rollouts that `request` selects, from all pages.
    ///
    /// # Errors
    /// [`Error::Refused`] `NOT_FOUND` if it names a release that does not exist.
    pub async fn rollouts(&self, mut request: admin::ListRolloutsRequest) -> Result<Vec<admin::RolloutSummary>, Error> {
        let mut rollouts = Vec::new();
        for _ in 0..limits::PAGES_MAX {
            let page = self.call(Kind::Read, &request, rpc!(StatusServiceClient::list_rollouts)).await?;
            rollouts.extend(page.rollouts);
            if page.next_page_token.is_empty() {
                return Ok(rollouts);
            }
            request.page_token = page.next_page_token;
        }
        Err(Error::bad_response("too many pages"))
    }
}

impl TryFrom<admin::GetRolloutStatusResponse> for RolloutStatus {
    type Error = Error;

    fn try_from(response: admin::GetRolloutStatusResponse) -> Result<Self, Error> {
        let release = response.release.ok_or_else(|| Error::bad_response("missing field `release`"))?;
        Ok(Self {
            release: Object::try_from(release).map_err(Error::bad_response)?,
            policy: response.policy.map(Object::try_from).transpose().map_err(Error::bad_response)?,
            sub_status: Some(response.sub_status).filter(|text| !text.is_empty()),
            stage: response.stage,
            stage_count: response.stage_count,
            share_ppm: response.share_ppm,
            next_change_at: response.next_change_at_ms.map(Timestamp::from_millis),
            is_latest: response.is_latest,
            as_of: Timestamp::from_millis(response.as_of_ms),
            progress: response.progress,
        })
    }
}

pub(crate) fn wire(consistency: Consistency) -> i32 {
    match consistency {
        Consistency::Linearizable => admin::Consistency::Linearizable as i32,
        Consistency::Local => admin::Consistency::Local as i32,
    }
}
