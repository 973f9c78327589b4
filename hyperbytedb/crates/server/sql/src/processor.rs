//! Decides whether this processor can run the engine's library.
//!
//! The node runs on any 64-bit processor, but ClickHouse is compiled for x86-64-v3 or ARMv8.2. On an older one, the
//! library's initializers raise SIGILL before the engine can report anything.

use crate::error::SqlError;

const X86_REQUIREMENT: &str = "libchdb.so needs x86-64-v3, which includes AVX2. In a virtual machine, choose a CPU \
    type that has it, such as `host` in Proxmox; otherwise use a newer machine, or InfluxQL";
const ARM_REQUIREMENT: &str = "libchdb.so needs ARMv8.2, which a Raspberry Pi 4 and older boards lack. Use a newer \
    machine, or InfluxQL";

/// An extension of the instruction set, and whether the processor has it.
type Extension = (&'static str, bool);

/// The extensions that the x86-64 psABI lists for the levels v3 and v2.
#[cfg(target_arch = "x86_64")]
fn required_extensions() -> Vec<Extension> {
    vec![
        ("AVX2", is_x86_feature_detected!("avx2")),
        ("AVX", is_x86_feature_detected!("avx")),
        ("BMI1", is_x86_feature_detected!("bmi1")),
        ("BMI2", is_x86_feature_detected!("bmi2")),
        ("F16C", is_x86_feature_detected!("f16c")),
        ("FMA", is_x86_feature_detected!("fma")),
        ("LZCNT", is_x86_feature_detected!("lzcnt")),
        ("MOVBE", is_x86_feature_detected!("movbe")),
        ("CMPXCHG16B", is_x86_feature_detected!("cmpxchg16b")),
        ("POPCNT", is_x86_feature_detected!("popcnt")),
        ("SSE3", is_x86_feature_detected!("sse3")),
        ("SSSE3", is_x86_feature_detected!("ssse3")),
        ("SSE4.1", is_x86_feature_detected!("sse4.1")),
        ("SSE4.2", is_x86_feature_detected!("sse4.2")),
    ]
}

/// The exact set depends on how chDB was built, so only a failed start shows that the processor is too old.
#[cfg(not(target_arch = "x86_64"))]
fn required_extensions() -> Vec<Extension> {
    Vec::new()
}

/// # Errors
/// When the processor lacks an extension that the library is known to need.
pub(crate) fn check_processor() -> Result<(), SqlError> {
    check_extensions(&required_extensions())
}

fn check_extensions(extensions: &[Extension]) -> Result<(), SqlError> {
    let missing = extensions.iter().filter(|(_, is_present)| !is_present);
    let names: Vec<&str> = missing.map(|(name, _)| *name).collect();
    if names.is_empty() {
        return Ok(());
    }
    Err(SqlError::Unsupported(format!(
        "this processor lacks {}. {X86_REQUIREMENT}",
        names.join(", ")
    )))
}

/// The error for an engine that died of SIGILL at its start.
pub(crate) fn illegal_instruction() -> SqlError {
    let requirement = if cfg!(target_arch = "x86_64") {
        X86_REQUIREMENT
    } else {
        ARM_REQUIREMENT
    };
    SqlError::Unsupported(format!(
        "this processor lacks an instruction that the engine uses (SIGILL). {requirement}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn processor_with_every_extension_is_accepted() {
        assert!(check_extensions(&[("AVX2", true), ("FMA", true)]).is_ok());
        assert!(check_extensions(&[]).is_ok());
    }

    #[test]
    fn refusal_names_the_missing_extensions_and_the_next_step() {
        let extensions = [("AVX2", true), ("BMI2", false), ("FMA", false)];
        let Err(SqlError::Unsupported(message)) = check_extensions(&extensions) else {
            panic!("the processor was not refused as unsupported");
        };
        for words in ["lacks BMI2, FMA.", "AVX2", "x86-64-v3", "`host` in Proxmox"] {
            assert!(message.contains(words), "{message}");
        }
    }
}
