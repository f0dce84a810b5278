//! Defects in the transfer of files, injected in front of a node's peer handlers.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use prost::Message as _;
use tidegate_consensus::{RpcHandler, RpcRejection};
use tidegate_proto::peer::v1::{Answer, PayloadAnswer, PieceAnswer, Question, answer, question};
use tidegate_replica::peer::Router;

use crate::arguments::Defect;

pub struct BrokenPeer(pub Arc<Router>, pub Option<Defect>);

impl RpcHandler for BrokenPeer {
    fn handle(&self, from: u64, request: Bytes) -> BoxFuture<'static, Result<Bytes, RpcRejection>> {
        let kind = match self.1.and_then(|defect| Some((defect, Question::decode(request.clone()).ok()?.kind?))) {
            Some((Defect::FilesNotStored, question::Kind::Payload(_) | question::Kind::PieceOffer(_))) => {
                answer::Kind::Payload(PayloadAnswer { list: Bytes::from_static(b"stored") })
            }
            Some((Defect::PiecesWithheld, question::Kind::Piece(_))) if from == 3 => answer::Kind::Piece(PieceAnswer::default()),
            _ => return self.0.handle(from, request),
        };
        Box::pin(std::future::ready(Ok(Answer { kind: Some(kind) }.encode_to_vec().into())))
    }
}
