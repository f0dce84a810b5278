//! Modification times of archive entries. Bytecode caches, `make` and the ETags of web servers depend on them.

// past the seam: reads the time zone
use std::fs;
use std::io;
use std::path::Path;

use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, UTIME_OMIT, utimensat};
use zip::extra_fields::ExtraField;

/// Sets the modification time, of a symbolic link itself.
pub(super) fn set_modified(path: &Path, modified: Option<Timestamp>) -> io::Result<()> {
    let Some(nanoseconds) = modified.map(Timestamp::as_nanosecond) else { return Ok(()) };
    let last_modification =
        Timespec { tv_sec: nanoseconds.div_euclid(1_000_000_000) as _, tv_nsec: nanoseconds.rem_euclid(1_000_000_000) as _ };
    let times = Timestamps { last_access: Timespec { tv_sec: 0, tv_nsec: UTIME_OMIT }, last_modification };
    Ok(utimensat(CWD, path, &times, AtFlags::SYMLINK_NOFOLLOW)?)
}

/// Parses the decimal seconds of a pax record.
pub(super) fn of_pax(text: &[u8]) -> Option<Timestamp> {
    let since_epoch: SignedDuration = format!("{}s", str::from_utf8(text).ok()?).parse().ok()?;
    Timestamp::from_duration(since_epoch).ok()
}

/// The Unix time of a zip entry if it has one, else its MS-DOS time, which `unzip` reads as local time.
pub(super) fn of_zip<'a>(
    mut fields: impl Iterator<Item = &'a ExtraField>,
    dos: Option<zip::DateTime>,
    zone: &TimeZone,
) -> Option<Timestamp> {
    let unix = fields.find_map(|field| if let ExtraField::ExtendedTimestamp(times) = field { times.mod_time() } else { None });
    if let Some(seconds) = unix {
        return Timestamp::from_second(seconds.into()).ok();
    }
    let dos = dos?;
    let [month, day, hour, minute, second] =
        [dos.month(), dos.day(), dos.hour(), dos.minute(), dos.second()].map(u8::cast_signed);
    zone.to_timestamp(jiff::civil::DateTime::new(dos.year().cast_signed(), month, day, hour, minute, second, 0).ok()?).ok()
}

/// The zone of `TZ` or `/etc/localtime`, else UTC. The library's own lookup is a feature that would change the server's time zones.
pub(super) fn local_zone() -> TimeZone {
    let name = std::env::var("TZ").unwrap_or_else(|_| "/etc/localtime".to_owned());
    let file = fs::read(Path::new("/usr/share/zoneinfo").join(name.trim_start_matches(':'))).unwrap_or_default();
    TimeZone::tzif(&name, &file).or_else(|_| TimeZone::posix(&name)).unwrap_or(TimeZone::UTC)
}
