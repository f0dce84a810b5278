//! Behaviour of compile and decide together: properties over plausible catalogs, and the golden scenarios.

mod allocation;
mod bounds;
mod bypass;
mod copies;
mod golden_graph;
mod golden_holds;
mod golden_phased;
mod membership;
mod moved;
mod natural;
mod patching;
mod properties_exposure;
mod properties_holds;
mod properties_resolution;
mod queries;
mod reasons;
mod reinstatement;
mod spelling;
mod targets;
mod topped_up_shares;
mod twin;
mod versions;
