//! Empty on purpose. The benchmark, Jepsen and the tests depend on this library to enable the same third-party features as the
//! product, so that they reuse its build instead of compiling tokio, rustls and the rest again.
