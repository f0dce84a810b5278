//! The candidates behind one interface, each with a cache of the same size.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Result, bail};
use lsm_tree::{AbstractTree as _, Guard as _};
use redb::{ReadableDatabase as _, ReadableTable as _};

const CACHE_BYTES: u64 = 64 << 20;

pub type Batch = BTreeMap<Vec<u8>, Vec<u8>>;

pub trait Engine {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>>;
    /// Atomic, and durable on return.
    fn commit(&self, batch: &Batch) -> Result<()>;
    fn scan(&self, visit: &mut dyn FnMut(&[u8], &[u8]) -> bool) -> Result<()>;
}

pub fn open(name: &str, path: &Path) -> Result<Box<dyn Engine>> {
    std::fs::create_dir_all(path)?;
    Ok(match name {
        "sled" => Box::new(sled::Config::new().path(path).cache_capacity(CACHE_BYTES).open()?),
        "redb" => {
            let db = redb::Builder::new().set_cache_size(CACHE_BYTES as usize).create(path.join("db"))?;
            db.commit(&Batch::new())?;
            Box::new(db)
        }
        "fjall" => {
            let db = fjall::Database::builder(path).cache_size(CACHE_BYTES).open()?;
            Box::new((db.keyspace("rows", fjall::KeyspaceCreateOptions::default)?, db))
        }
        "lsm-tree" => {
            let (next, visible) = (lsm_tree::SequenceNumberCounter::default(), lsm_tree::SequenceNumberCounter::default());
            let cache = Arc::new(lsm_tree::Cache::with_capacity_bytes(CACHE_BYTES));
            let tree = lsm_tree::Config::new(path, next.clone(), visible.clone())
                .use_cache(cache)
                .filter_block_partitioning_policy(lsm_tree::config::PinningPolicy::all(true))
                .index_block_partitioning_policy(lsm_tree::config::PinningPolicy::all(true))
                .open()?;
            let first = tree.get_highest_seqno().map_or(0, |highest| highest + 1);
            next.set(first);
            visible.set(first);
            Box::new((tree, visible))
        }
        _ => bail!("unknown engine {name}: use sled, redb, fjall or lsm-tree"),
    })
}

impl Engine for sled::Db {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        Ok(sled::Tree::get(self, key)?.map(|value| value.to_vec()))
    }

    fn commit(&self, batch: &Batch) -> Result<()> {
        let mut own = sled::Batch::default();
        batch.iter().for_each(|(key, value)| own.insert(&key[..], &value[..]));
        self.apply_batch(own)?;
        self.flush()?;
        Ok(())
    }

    fn scan(&self, visit: &mut dyn FnMut(&[u8], &[u8]) -> bool) -> Result<()> {
        for row in self.iter() {
            let (key, value) = row?;
            if !visit(&key, &value) {
                break;
            }
        }
        Ok(())
    }
}

const TABLE: redb::TableDefinition<&[u8], &[u8]> = redb::TableDefinition::new("rows");

impl Engine for redb::Database {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        Ok(self.begin_read()?.open_table(TABLE)?.get(key)?.map(|value| value.value().to_vec()))
    }

    fn commit(&self, batch: &Batch) -> Result<()> {
        let transaction = self.begin_write()?;
        let mut table = transaction.open_table(TABLE)?;
        for (key, value) in batch {
            table.insert(&key[..], &value[..])?;
        }
        drop(table);
        Ok(transaction.commit()?)
    }

    fn scan(&self, visit: &mut dyn FnMut(&[u8], &[u8]) -> bool) -> Result<()> {
        for row in self.begin_read()?.open_table(TABLE)?.iter()? {
            let (key, value) = row?;
            if !visit(key.value(), value.value()) {
                break;
            }
        }
        Ok(())
    }
}

impl Engine for (fjall::Keyspace, fjall::Database) {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        Ok(self.0.get(key)?.map(|value| value.to_vec()))
    }

    fn commit(&self, batch: &Batch) -> Result<()> {
        let mut own = self.1.batch().durability(Some(fjall::PersistMode::SyncAll));
        batch.iter().for_each(|(key, value)| own.insert(&self.0, &key[..], &value[..]));
        Ok(own.commit()?)
    }

    fn scan(&self, visit: &mut dyn FnMut(&[u8], &[u8]) -> bool) -> Result<()> {
        for row in self.0.iter() {
            let (key, value) = row.into_inner()?;
            if !visit(&key, &value) {
                break;
            }
        }
        Ok(())
    }
}

/// fjall's tree without its journal and threads. The caller compacts it.
impl Engine for (lsm_tree::AnyTree, lsm_tree::SequenceNumberCounter) {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        Ok(self.0.get(key, self.1.get())?.map(|value| value.to_vec()))
    }

    fn commit(&self, batch: &Batch) -> Result<()> {
        let mut run = self.0.ingestion()?;
        batch.iter().try_for_each(|(key, value)| run.write(&key[..], &value[..]))?;
        run.finish()?;
        let strategy = lsm_tree::compaction::Leveled::default().with_table_target_size(8 << 20);
        loop {
            let before = self.1.get();
            self.0.compact(Arc::new(strategy.clone()), before)?;
            if self.1.get() == before {
                return Ok(());
            }
        }
    }

    fn scan(&self, visit: &mut dyn FnMut(&[u8], &[u8]) -> bool) -> Result<()> {
        for row in self.0.iter(self.1.get(), None) {
            let (key, value) = row.into_inner()?;
            if !visit(&key, &value) {
                break;
            }
        }
        Ok(())
    }
}
