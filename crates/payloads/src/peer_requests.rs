//! The peer requests of the payloads service.

use std::path::Path;
use std::sync::Arc;

use tidegate_consensus::AskRefused;
use tidegate_proto::peer::v1::{PayloadAnswer, PayloadQuestion, PieceAnswer, PieceOffer, PieceQuestion, answer, question};
use tidegate_replica::peer::Handled;
use tidegate_store::PieceList;

use crate::limits::PIECE_PART_BYTES;
use crate::payloads::{Payloads, id};

pub(crate) async fn handle(payloads: Arc<Payloads>, request: question::Kind) -> Handled {
    Ok(match request {
        question::Kind::Piece(request) => answer::Kind::Piece(payloads.piece_for_another(request).await),
        question::Kind::PieceOffer(offer) => {
            answer::Kind::Payload(payloads.take_offered_piece(offer).await.ok_or(AskRefused::Busy)?)
        }
        question::Kind::Payload(request) => answer::Kind::Payload(payloads.payload_for_another(request).await),
        question::Kind::RecheckFile(request) => answer::Kind::Payload(payloads.recheck_file(request).await),
        other => return Err(other.into()),
    })
}

impl Payloads {
    /// Some bytes of a piece for another node; none if it is not here.
    pub(crate) async fn piece_for_another(&self, question: PieceQuestion) -> PieceAnswer {
        let read = async {
            let (piece, payloads) = (id(&question.piece)?, &self.pieces);
            let whole = payloads.on_disk(move |payloads| payloads.store().len(piece)).await.ok()??;
            let bytes = usize::try_from(whole.checked_sub(question.from)?).ok()?.min(PIECE_PART_BYTES);
            payloads.read(piece, question.from, bytes, whole).await.ok()?
        };
        PieceAnswer { data: read.await.unwrap_or_default() }
    }

    /// Gets a piece that another node has; nothing if that does not work now.
    pub(crate) async fn take_offered_piece(&self, offer: PieceOffer) -> Option<PayloadAnswer> {
        let (piece, payloads) = (id(&offer.piece)?, &self.pieces);
        let is_here = payloads.on_disk(move |payloads| payloads.store().len(piece)).await.ok()?.is_some();
        if !is_here {
            payloads.fetch(piece, offer.bytes.into()).await.ok()?;
        }
        Some(PayloadAnswer::default())
    }

    /// Whether a file is here whole. If its list comes along, it will be, as far as this node can do something about it.
    pub(crate) async fn payload_for_another(&self, question: PayloadQuestion) -> PayloadAnswer {
        let Some(file) = id(&question.file) else { return PayloadAnswer::default() };
        let mut unused = self.collector.lock().await;
        unused.use_file(file);
        if let Some(list) = self.whole_payload(file).await {
            return PayloadAnswer { list: list.encode().into() };
        }
        drop(unused);
        let list = PieceList::decode(Path::new("question"), &question.list).ok().filter(|list| list.file() == file);
        if let Some(list) = list {
            self.spawn_fetch(list);
        }
        PayloadAnswer::default()
    }

    /// Gets what is missing of a file while the caller goes on. Asked for twice, each piece still comes once.
    fn spawn_fetch(&self, list: PieceList) {
        let payloads = Arc::clone(&self.pieces);
        let task = async move {
            let file = list.file();
            if let Err(error) = payloads.obtain(&list).await {
                tracing::debug!(%file, %error, "a file is not here yet");
            }
        };
        self.replica.platform.spawner.spawn("payload", Box::pin(task));
    }
}
