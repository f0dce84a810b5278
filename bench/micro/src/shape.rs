//! The catalogs that are measured: a typical one, and series that each scale one dimension of it.

/// The object counts of a catalog. Every cohort has one graph of `releases / cohorts()` releases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shape {
    /// Products. Only the first has device records, overrides and holds.
    pub products: usize,
    /// Active rollouts in the first product, each in its own cohort. For every five, rounded up, another cohort has a paused
    /// rollout.
    pub rollouts: usize,
    /// Releases of the first product, at least two for every cohort.
    pub releases: usize,
    /// Device records.
    pub devices: usize,
    /// Overrides: nine of ten name one device, the tenth a customer.
    pub overrides: usize,
    /// Holds on devices, customers, cohorts and models. Some are limited to one bundle.
    pub holds: usize,
}

/// A shape and its name in the results.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Named {
    /// The dimension and its size, e.g. `releases 100000`.
    pub name: &'static str,
    /// The counts.
    pub shape: Shape,
}

/// The catalog of a typical fleet operator. It has ten products, because an OS, boot loader, modems and applications are released
/// separately. Five channels have an active rollout and one is paused. They keep about thirty releases linked, as Fedora CoreOS
/// does per stream and year. Only a thousand devices are registered, such as those of labs and staff. Support has created forty
/// holds and twenty overrides.
pub const TYPICAL: Named =
    Named { name: "typical", shape: Shape { products: 10, rollouts: 5, releases: 36, devices: 1_000, overrides: 20, holds: 40 } };

/// The typical catalog with 100,000 releases and a million device records.
pub const LARGE: Named = Named { name: "large", shape: Shape { releases: 100_000, devices: 1_000_000, ..TYPICAL.shape } };

/// A stress test with every dimension large at once, in 12,000 cohorts.
pub const LARGEST: Named = Named {
    name: "largest",
    shape: Shape { products: 10, rollouts: 10_000, releases: 100_000, devices: 1_000_000, overrides: 100_000, holds: 100_000 },
};

const fn of(name: &'static str, shape: Shape) -> Named {
    Named { name, shape }
}

/// A series of catalogs that differ in one dimension.
pub type Axis = (&'static str, &'static [Named]);

const T: Shape = TYPICAL.shape;

/// Releases in six cohorts, up to 16,666 in one graph.
pub const RELEASES: &[Named] = &[
    of("releases 12", Shape { releases: 12, ..T }),
    of("releases 100", Shape { releases: 100, ..T }),
    of("releases 1000", Shape { releases: 1_000, ..T }),
    of("releases 10000", Shape { releases: 10_000, ..T }),
    of("releases 100000", Shape { releases: 100_000, ..T }),
];

/// Active rollouts, each in its own cohort.
pub const ROLLOUTS: &[Named] = &[
    of("rollouts 1", Shape { rollouts: 1, releases: 12, ..T }),
    of("rollouts 10", Shape { rollouts: 10, releases: 72, ..T }),
    of("rollouts 100", Shape { rollouts: 100, releases: 750, ..T }),
    of("rollouts 1000", Shape { rollouts: 1_000, releases: 7_500, ..T }),
    of("rollouts 10000", Shape { rollouts: 10_000, releases: 75_000, ..T }),
];

/// Device records.
pub const DEVICES: &[Named] = &[
    of("devices 0", Shape { devices: 0, ..T }),
    of("devices 1000", Shape { devices: 1_000, ..T }),
    of("devices 10000", Shape { devices: 10_000, ..T }),
    of("devices 100000", Shape { devices: 100_000, ..T }),
    of("devices 1000000", Shape { devices: 1_000_000, ..T }),
];

/// Overrides.
pub const OVERRIDES: &[Named] = &[
    of("overrides 0", Shape { overrides: 0, ..T }),
    of("overrides 1000", Shape { overrides: 1_000, ..T }),
    of("overrides 10000", Shape { overrides: 10_000, ..T }),
    of("overrides 100000", Shape { overrides: 100_000, ..T }),
    of("overrides 1000000", Shape { overrides: 1_000_000, ..T }),
];

/// Holds.
pub const HOLDS: &[Named] = &[
    of("holds 0", Shape { holds: 0, ..T }),
    of("holds 1000", Shape { holds: 1_000, ..T }),
    of("holds 10000", Shape { holds: 10_000, ..T }),
    of("holds 100000", Shape { holds: 100_000, ..T }),
    of("holds 1000000", Shape { holds: 1_000_000, ..T }),
];

/// Products. A decision reads one, but the digest covers all.
pub const PRODUCTS: &[Named] = &[
    of("products 1", Shape { products: 1, ..T }),
    of("products 10", Shape { products: 10, ..T }),
    of("products 100", Shape { products: 100, ..T }),
    of("products 1000", Shape { products: 1_000, ..T }),
];

/// All axes.
pub const AXES: &[Axis] = &[
    ("releases in 6 cohorts", RELEASES),
    ("rollouts under way, one to a cohort", ROLLOUTS),
    ("device records", DEVICES),
    ("overrides", OVERRIDES),
    ("holds", HOLDS),
    ("products", PRODUCTS),
];

impl Shape {
    /// Cohorts of each product.
    #[must_use]
    pub const fn cohorts(&self) -> usize {
        self.rollouts + self.rollouts.div_ceil(5)
    }

    /// Releases of each cohort of the first product.
    #[must_use]
    pub const fn depth(&self) -> usize {
        let depth = self.releases / self.cohorts();
        if depth < 2 { 2 } else { depth }
    }
}

/// The catalog of this name.
#[must_use]
pub fn find(name: &str) -> Option<Named> {
    let all = AXES.iter().flat_map(|(_, axis)| axis.iter()).chain([&TYPICAL, &LARGE, &LARGEST]);
    all.copied().find(|named| named.name == name)
}
