# SPDX-License-Identifier: MIT
# Parsing the libraries' headers takes a third of a module's time, so they are parsed once. clang-tidy gets no precompiled
# header, and so notices a missing #include.

# klock_precompile(TARGET HEADER...): other targets with the same options can then REUSE_FROM TARGET.
function(klock_precompile target)
  file(CONFIGURE OUTPUT ${target}.cpp CONTENT "")
  add_library(${target} OBJECT ${CMAKE_CURRENT_BINARY_DIR}/${target}.cpp)
  set_target_properties(${target} PROPERTIES UNITY_BUILD OFF)
  set(headers algorithm array atomic charconv chrono condition_variable functional map memory mutex optional set span string
              thread variant vector ${ARGN})
  list(TRANSFORM headers REPLACE ".+" "<\\0>")
  target_precompile_headers(${target} PRIVATE ${headers})
endfunction()

# hiredis defines this for its users, and it must be the same as in the precompiled header.
add_compile_definitions(_FILE_OFFSET_BITS=64)
