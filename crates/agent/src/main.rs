//! The standalone agent binary, for devices on which `tidegate` is too large.

use std::io::Write as _;
use std::process::ExitCode;

use clap::{Parser, ValueEnum};
use tidegate_agent::{Arguments, run};
use tidegate_platform::causes;

/// Scripts read the second word of `--version`, so the build follows it.
const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (build ", env!("TIDEGATE_BUILD"), ")");

/// Keep this device up to date: download, verify and install updates, and roll back if they fail
#[derive(Debug, Parser)]
#[command(name = "tidegate-agent", version = VERSION, about, max_term_width = 100)]
struct Cli {
    #[command(flatten)]
    arguments: Arguments,
    /// Output format of `status`
    #[arg(short, long, global = true, value_enum, default_value_t = Output::Text)]
    output: Output,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Output {
    /// Human-readable
    Text,
    /// Machine-readable
    Json,
}

fn main() -> ExitCode {
    let cli = Cli::parse();
    let is_terminal = std::io::IsTerminal::is_terminal(&std::io::stderr());
    let logs = tracing_subscriber::fmt().with_ansi(is_terminal).with_writer(std::io::stderr);
    // A failed write (full disk) would be reported on stderr too, which panics.
    logs.log_internal_errors(false).with_max_level(cli.arguments.log_level).init();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let exited = match runtime {
        Ok(runtime) => runtime.block_on(run(&cli.arguments, cli.output == Output::Json)),
        Err(error) => Err(error.into()),
    };
    let Err(error) = exited else { return ExitCode::SUCCESS };
    // A failure to write to stderr cannot be reported.
    let _is_written = writeln!(std::io::stderr(), "error: {}", causes(&error)).is_ok();
    ExitCode::from(error.exit_code())
}
